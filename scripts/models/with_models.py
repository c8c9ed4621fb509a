"""A lone node that has models. They are pulled once into a cache and linked from there."""

import argparse
import contextlib
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from swarm_nodes import Swarm, Unreachable, free_port  # noqa: E402, F401

ROOT = pathlib.Path(__file__).resolve().parents[2]
# A small model on a busy machine may take minutes.
PATIENCE_S = 1800


def arguments(about):
    """A parser with the options that all of these scripts have."""
    parser = argparse.ArgumentParser(description=about)
    parser.add_argument("--pagi", default=os.environ.get("PAGI", str(ROOT / "target/debug/pagi")))
    parser.add_argument("--cache", type=pathlib.Path, default=os.environ.get("MODEL_CACHE", ROOT / "target/models"),
                        help="where models are kept between runs")
    return parser


def install(options, names, data_dir):
    """Gives the node of `data_dir` these models."""
    store = options.cache / "pagi"
    for name in names:
        source = options.cache / name
        where = ["--from", source] if (source / "model.safetensors").exists() else ["--yes"]
        subprocess.run([options.pagi, "-q", "--data-dir", store, "model", "pull", name, *where],
                       check=True, stdout=subprocess.DEVNULL)
        (data_dir / "models" / name).mkdir(parents=True)
        for file in ("about.json", "model.onnx", "tokenizer.json"):
            (data_dir / "models" / name / file).symlink_to((store / "models" / name / file).resolve())


@contextlib.contextmanager
def node_with(options, names):
    """A running node with a fresh data directory and these models."""
    with Swarm(options.pagi, 1) as swarm:
        node = swarm.nodes[0]
        install(options, names, node.folder)
        swarm.start()
        yield node


def infer(node, text, **more):
    return node.post("/infer", {"twin_id": node.twin_id, "input": text, **more}, PATIENCE_S)


def ask(node, goal):
    return node.post(f"/interact/{node.twin_id}", {"goal": goal}, PATIENCE_S)


def table(path):
    """The rows of a file with tabs between its cells."""
    return [line.split("\t") for line in pathlib.Path(path).read_text().splitlines()]


def verdict(aims):
    """Prints whether each aim is met, and ends with 1 where one is not."""
    for aim, is_met in aims.items():
        print(f"{'ok  ' if is_met else 'MISS'} {aim}")
    sys.exit(0 if all(aims.values()) else 1)

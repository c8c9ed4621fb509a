#!/usr/bin/env python3
"""Fits the planner's calibration, node/mind/planner/data/calibration.json. Run it after a change of the features.

    pip install numpy scikit-learn
    cargo build -p pagi -p pagi-planner --bins --example features --features pagi-planner/examples
    scripts/models/calibrate.py DATA_DIR MODELS_DIR

DATA_DIR is described in requests_data.py; only its tuning part is read. MODELS_DIR is the `models` folder of a node
that has pulled both models for meaning.

Each round plays another node: it has other tools of a user, with other numbers of examples. Some topics and some
built-in examples are left out and asked instead, to stand for requests that nobody has foreseen. The networks learn
from scores alone, never from words or from the name of a tool.
"""

import argparse
import concurrent.futures
import functools
import json
import pathlib
import random
import re
import shutil
import subprocess
import tempfile
import time

import numpy
from sklearn.neural_network import MLPClassifier

import requests_data as data

ROOT = pathlib.Path(__file__).resolve().parents[2]
PLANNER = ROOT / "node/mind/planner/data"
TABLES = ["plugins/tools/builtin/src/requests.tsv", "node/daemon/src/adapters/requests.tsv",
          "node/mind/twin/src/requests.tsv"]
MODELS = [None, "all-minilm-l6-v2", "paraphrase-multilingual-minilm-l12-v2"]
# The twin's own intents by their names in calibration_tools.tsv.
SMALL_TALK = {"greet": {"@hello", "@how_are_you"}, "introduce": {"@who_are_you"}, "list_abilities": {"@abilities"},
              "thank": {"@thanks"}, "say_goodbye": {"@goodbye"}}
# A request for meaning alone has the first feature and these of one for words and meaning.
MEANING = [0, *range(19, 37)]
NETWORKS, UNITS = 3, 16
MARK = re.compile(r"\[([^][]*)\]\((\w+)\)")


def examples_by_tool():
    found = {}
    for line in (line for table in TABLES for line in (ROOT / table).read_text().splitlines()):
        if line and not line.startswith("#"):
            tool, marked, *more = line.split("\t")
            parameters = {}
            for words, name in MARK.findall(marked):
                parameters[name] = f"{parameters[name]} {words}" if name in parameters else words
            parameters |= json.loads(more[0]) if more else {}
            found.setdefault(tool, []).append({"request": MARK.sub(r"\1", marked), "parameters": parameters})
    return found


def built_in_tools(pagi):
    """The tools of a fresh node and the twin's own intents, with all their examples."""
    with tempfile.TemporaryDirectory() as folder:
        command = [pagi, "--data-dir", folder]
        with subprocess.Popen([*command, "--control", "127.0.0.1:0", "up", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"],
                              stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as node:
            while (listed := subprocess.run([*command, "tool", "list", "--json"], capture_output=True)).returncode:
                assert node.poll() is None, "the node ended"
                time.sleep(0.2)
            node.terminate()
    tools = json.loads(listed.stdout)
    intents = re.findall(r'Intent::\w+,\s+"(@\w+)",\s+"([^"]+)"', (ROOT / "node/mind/twin/src/intents.rs").read_text())
    examples = examples_by_tool()
    for name, description in intents:
        slots = {slot: {"type": "string"} for one in examples[name] for slot in one["parameters"]}
        if "start" in slots:
            slots["start"]["format"] = "date-time"
        tools.append({"name": name, "description": description, "parameters": {"properties": slots}, "read_only": not slots})
    return [tool | {"examples": examples[tool["name"]]} for tool in tools if tool["name"] in examples]


@functools.cache
def user_tool(data_dir, intent, examples):
    """A tool of a user, and the requests for it that are not among its examples."""
    lines = data.load(data_dir)
    return data.tool(lines, intent, examples), data.requests_for(lines, "tuning", [intent], examples)


@functools.cache
def tuning_lines(data_dir, language):
    return data.select(data.load(data_dir), "tuning", language=language)


def one_round(data_dir, built_in, chance, is_foreign):
    """The input of one round, and for each request the tools that are right, those not to judge, and its weight."""
    pool = data.calibration_intents() + [one for one in data.intents().values() if one.source == "snips"] * 2
    pool = data.xsid_intents() * 30 + pool if is_foreign else pool
    chosen = {one.family: one for one in chance.sample(pool, chance.choice([0, 2, 5, 10, 20, 20, 30]))}
    chosen = list({one.tool: one for one in chosen.values()}.values())
    usual = chance.choice([0, 0, 0, 2, 5, 5, 10, 30])
    asked, tools = [], []
    for one in chosen:
        count = usual if chance.random() < 0.8 else chance.choice([0, 1, 5, 15])
        tool, own = user_tool(data_dir, one, count)
        tools.append(tool)
        asked += [(line.text, {one.tool}, set(), 1) for line in chance.sample(own, min(len(own), 14))]
    served, added = {one.family: {one.tool} for one in chosen}, {one.tool for one in chosen}
    languages = ("de", "zh", "it", "nl") if is_foreign else ("en",)
    others = [line for language in languages for line in tuning_lines(data_dir, language)]
    kind = lambda line: data.intents().get((line.source, line.intent))
    groups = [[line for line in others if kind(line) and kind(line).is_built_in],
              [line for line in others if line.intent == "oos"],
              [line for line in others if kind(line) and kind(line).description]]
    for group, count in zip(groups, (130, 50, 130)):
        for line in chance.sample(group, min(len(group), count)):
            one = kind(line)
            if one and one.is_built_in:
                asked.append((line.text, SMALL_TALK.get(one.tool, {one.tool}), set(), 1))
            elif not one or is_foreign or one.family not in served:
                near = {tool["name"] for tool in built_in} if one and one.family in ("text", "calendar_write") else set()
                asked.append((line.text, served.get(one and one.family, set()), near, 1))
    for tool in built_in:
        examples = chance.sample(tool["examples"], len(tool["examples"]))
        left_out = examples[:len(examples) // 12 * (tool["name"] != "schedule_goal")]
        tools.append(tool | {"examples": [one for one in tool["examples"] if one not in left_out]})
        asked += [(one["request"], {tool["name"]}, set(), 1) for one in left_out if not is_foreign]
    topics = ["# " + topic for topic in re.split(r"(?m)^# ", (PLANNER / "topics.tsv").read_text())[1:]]
    unforeseen = chance.sample(topics, 14)
    asked += [(text, set(), added, 1.5) for topic in unforeseen for text in topic.splitlines()[1:] if text and not is_foreign]
    given = {"tools": [{"examples": [], **tool, "role": "ordinary"} for tool in tools], "requests": [one[0] for one in asked],
             "topics": "".join(topic for topic in topics if topic not in unforeseen)}
    return given, asked


def rows_of(model, rounds, arguments):
    """(evidence, features, is right, weight, round) for each candidate of each request."""
    folder = arguments.cache / (model or "none")
    if model and not folder.exists():
        shutil.copytree(arguments.models / model, folder / "models" / model)
    text = "".join(json.dumps(given) + "\n" for given, _ in rounds)
    output = subprocess.run([arguments.features, folder], input=text, text=True, stdout=subprocess.PIPE, check=True).stdout
    for number, ((_, asked), line) in enumerate(zip(rounds, output.splitlines())):
        for (_, right, unjudged, weight), candidates in zip(asked, json.loads(line)):
            # Of two tools that are both right, only the first is certain to be.
            unjudged = unjudged | (right if len(right) > 1 else set())
            for one in candidates:
                if one["tool"] not in unjudged:
                    yield one["evidence"], numpy.float32(one["features"]), one["tool"] in right, weight, number


def fit(name, rows):
    features, labels, weights, rounds = (numpy.array(column) for column in zip(*rows))
    mean, spread = features.mean(axis=0), features.std(axis=0) + 0.02
    scaled, is_check = (features - mean) / spread, rounds % 8 == 0
    # The mean of several networks' log odds is again one network, and has fewer quirks than each.
    units, bias = [], 0
    for seed in range(NETWORKS):
        network = MLPClassifier((UNITS,), alpha=0.03, batch_size=1024, learning_rate_init=0.002, max_iter=25, random_state=seed)
        network.fit(scaled[~is_check], labels[~is_check], sample_weight=weights[~is_check])
        inputs = network.coefs_[0] / spread[:, None]
        units.append(numpy.column_stack([network.coefs_[1][:, 0] / NETWORKS, network.intercepts_[0] - mean @ inputs, inputs.T]))
        bias += network.intercepts_[1][0] / NETWORKS
    units, truth = numpy.vstack(units), labels[is_check]
    found = 1 / (1 + numpy.exp(-bias - numpy.maximum(features[is_check] @ units[:, 2:].T + units[:, 1], 0) @ units[:, 0]))
    for low, high in [(0.15, 0.5), (0.5, 0.8), (0.8, 0.9), (0.9, 0.97), (0.97, 1.01)]:
        within = (low <= found) & (found < high)
        print(f"{name}: at {low} to {min(high, 1)}, {truth[within].mean():.3f} are right;"
              f" these are {(within & truth).sum() / truth.sum():.0%} of the right ones")
    return {"bias": round(float(bias), 4), "units": units.astype(float).round(4).tolist()}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("data")
    parser.add_argument("models", type=pathlib.Path)
    parser.add_argument("--pagi", default=ROOT / "target/debug/pagi")
    parser.add_argument("--features", default=ROOT / "target/debug/examples/features")
    parser.add_argument("--cache", type=pathlib.Path, default=ROOT / "target/calibration", help="keeps the vectors")
    parser.add_argument("--rounds", type=int, default=72)
    arguments = parser.parse_args()
    built_in, chance = built_in_tools(arguments.pagi), random.Random(1)
    english = [one_round(arguments.data, built_in, chance, False) for _ in range(arguments.rounds)]
    foreign = [one_round(arguments.data, built_in, chance, True) for _ in range(arguments.rounds // 2)]
    rows = {"words": [], "words_and_meaning": [], "meaning": []}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        rounds = [english, english, english[:arguments.rounds // 3] + foreign]
        found = list(pool.map(lambda *pair: list(rows_of(*pair, arguments)), MODELS, rounds))
    for model, own in zip(MODELS, found):
        for evidence, features, *rest in own:
            rows[evidence].append((features, *rest))
            if model == MODELS[2] and evidence == "words_and_meaning":
                rows["meaning"].append((features[MEANING], rest[0], 0.3 * rest[1], rest[2]))
    fitted = json.dumps({name: fit(name, own) for name, own in rows.items()}, separators=(",", ":"))
    (PLANNER / "calibration.json").write_text(fitted.replace("],[", "],\n[").replace('},"', '},\n"') + "\n")


if __name__ == "__main__":
    main()

"""The node's engine against llama.cpp, on the same model and text: reading, writing, memory, and a second goal.

Each round starts both in fresh processes, one after the other. The figures are medians of the rounds.
"""

import concurrent.futures
import multiprocessing
import statistics
import time

import rival
from with_models import ROOT, arguments, infer, node_with, table, verdict

NOTES = " ".join(note for note, _ in table(ROOT / "scripts/models/data/notes.tsv")[:48])
GOALS = ["Write a long story about a lighthouse keeper.", "Write a long story about a beekeeper."]
WRITTEN = 64


def peak_mib(pid):
    line = next(line for line in open(f"/proc/{pid}/status") if line.startswith("VmHWM"))
    return int(line.split()[1]) / 1024


def figures(first, second, peak):
    """From two answers, each (tokens read, seconds to the first token, tokens written, seconds in all)."""
    read, waited, written, took = first
    return {"read tokens/s": read / waited, "written tokens/s": (written - 1) / (took - waited),
            "peak MiB": peak, "second first token": second[1] / waited, "tokens read": read}


def ours(options):
    with node_with(options, [options.model]) as node:
        def answer(goal):
            done = infer(node, goal, context=NOTES, max_tokens=WRITTEN)
            return (done["usage"]["prompt_tokens"], done["first_token_ms"] / 1000,
                    done["usage"]["completion_tokens"], done["duration_ms"] / 1000)
        # Loads the model. With a tool the prompt begins differently, so nothing of the next one is read ahead.
        infer(node, "Hi", tools=[{"name": "wave"}], max_tokens=1)
        return figures(*map(answer, GOALS), peak_mib(node.process.pid))


def theirs(options, tokens):
    """`tokens` is the length of the node's prompt, which has the node's instructions before the notes."""
    model = rival.load(options.model, options.cache)
    model.create_completion("Hi", max_tokens=1)

    def prompt(goal):
        text = f"{NOTES} {NOTES}<|im_end|>\n<|im_start|>user\n{goal}<|im_end|>\n<|im_start|>assistant\n"
        return model.tokenize(text.encode(), special=True)

    def answer(goal):
        read, start = prompt(goal)[len(prompt(GOALS[0])) - tokens:], time.perf_counter()
        times = [time.perf_counter() - start for _ in zip(range(WRITTEN), model.generate(read, temp=0))]
        return len(read), times[0], len(times), times[-1]
    return figures(*map(answer, GOALS), peak_mib("self"))


def main():
    parser = arguments(__doc__)
    parser.add_argument("--model", default="smollm2-360m", choices=rival.REPOSITORIES)
    parser.add_argument("--rounds", type=int, default=7)
    options = parser.parse_args()
    rival.model_file(options.model, options.cache)
    print(rival.llama_cpp.llama_print_system_info().decode())
    rounds = []
    for _ in range(options.rounds):
        node = ours(options)
        with concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as fresh:
            rounds.append((node, fresh.submit(theirs, options, node["tokens read"]).result()))
    node, other = ({name: statistics.median(one[name] for one in side) for name in side[0]} for side in zip(*rounds))
    ratio = {name: node[name] / other[name] for name in node}
    for name in node:
        print(f"{name:20} pagi {node[name]:8.2f}   llama.cpp {other[name]:8.2f}   ratio {ratio[name]:.2f}")
    verdict({"reading at 0.9 or more": ratio["read tokens/s"] >= 0.9,
             "writing at 0.8 or more": ratio["written tokens/s"] >= 0.8,
             "peak memory at most 1.1 times": ratio["peak MiB"] <= 1.1,
             "the second goal's first token in at most 0.25 of the first's": node["second first token"] <= 0.25})


if __name__ == "__main__":
    main()

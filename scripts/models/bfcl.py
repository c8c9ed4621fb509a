"""Tool calls of the node's engine and of llama-cpp-python's chat handler, on the same model and cases.

Cases and checker are those of the Berkeley Function Calling Leaderboard (PyPI `bfcl-eval`): the five non-live
categories for Python, evenly spaced cases of each. Both sides run at the same time, for hours on a small machine;
with `--journal` a run that was stopped goes on where it was.
"""

import collections
import concurrent.futures
import json
import pathlib
import sys
import time
import types

import bfcl_eval
import rival
from with_models import Unreachable, arguments, infer, node_with, verdict

# The checker asks this table only whether dots in names were replaced; the real one imports every vendor's client.
names = types.ModuleType("bfcl_eval.constants.model_config")
names.MODEL_CONFIG_MAPPING = {"model": types.SimpleNamespace(underscore_to_dot=True)}
sys.modules[names.__name__] = names
from bfcl_eval.constants.enums import Language  # noqa: E402
from bfcl_eval.eval_checker.ast_eval.ast_checker import ast_checker  # noqa: E402

CATEGORIES = ["simple_python", "multiple", "parallel", "parallel_multiple", "irrelevance"]
DATA = pathlib.Path(bfcl_eval.__file__).parent / "data"
TYPES = {"dict": "object", "float": "number", "tuple": "array", "any": "string"}
MAX_TOKENS = 300


def lines(path):
    return [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []


def cases(count, offset):
    """(category, case, right answers), the categories in turn."""
    found = []
    for category in CATEGORIES:
        name = f"BFCL_v4_{category}.json"
        answers = {one["id"]: one["ground_truth"] for one in lines(DATA / "possible_answer" / name)}
        every, wanted = lines(DATA / name), count // len(CATEGORIES)
        found.append([(category, one, answers.get(one["id"])) for one in every[offset::len(every) // wanted][:wanted]])
    return [case for turn in zip(*found) for case in turn]


def schema(value):
    """JSON Schema for the leaderboard's, which has Python's names of types."""
    if not isinstance(value, dict):
        return value
    return {name: TYPES.get(part, part) if name == "type" and isinstance(part, str) else schema(part)
            for name, part in value.items()}


def tools(case):
    return [{"name": tool["name"].replace(".", "_"), "description": tool["description"],
             "parameters": schema(tool["parameters"])} for tool in case["function"]]


def question(case):
    return case["question"][0][-1]["content"]


def ours(options):
    with node_with(options, [options.model]) as node:
        def calls(case):
            answer = infer(node, question(case), tools=tools(case), max_tokens=MAX_TOKENS)
            return [{call["name"]: call["parameters"]} for call in answer.get("calls", [])]
        return score("pagi", calls, options)


def theirs(options):
    model = rival.load(options.model, options.cache, chat_format="chatml-function-calling")
    complete = model.create_completion
    # The handler sets no limit of its own, and a small model can go on until its window is full.
    model.create_completion = lambda **given: complete(**{**given, "max_tokens": MAX_TOKENS, "temperature": 0})

    def calls(case):
        # Without a system message the handler shows the model no tools.
        messages = [{"role": "system", "content": options.system}, {"role": "user", "content": question(case)}]
        offered = [{"type": "function", "function": tool} for tool in tools(case)]
        answer = model.create_chat_completion(messages, tools=offered, tool_choice="auto")
        made = answer["choices"][0]["message"].get("tool_calls") or []
        return [{call["function"]["name"]: json.loads(call["function"]["arguments"])} for call in made]
    return score("llama-cpp-python", calls, options)


def score(side, calls, options):
    """Right cases by category. A request that fails counts as wrong."""
    right = collections.Counter()
    earlier = {one["id"]: one for one in lines(options.journal) if one["side"] == side} if options.journal else {}
    for category, case, answers in cases(options.cases, options.offset):
        result = earlier.get(case["id"]) or {"side": side, "id": case["id"], **attempt(calls, category, case, answers)}
        right[category] += result["right"]
        if case["id"] not in earlier:
            print(json.dumps(result), file=sys.stderr, flush=True)
            if options.journal:
                with options.journal.open("a") as journal:
                    journal.write(json.dumps(result) + "\n")
    return right


def attempt(calls, category, case, answers):
    started = time.monotonic()
    try:
        made = calls(case)
        is_right = not made if answers is None else ast_checker(
            case["function"], made, answers, Language.PYTHON, category, "model")["valid"]
    except (Unreachable, ValueError) as error:
        made, is_right = str(error), False
    return {"right": is_right, "seconds": round(time.monotonic() - started), "calls": made}


SIDES = {"pagi": ours, "llama-cpp-python": theirs}


def main():
    parser = arguments(__doc__)
    parser.add_argument("--model", default="smollm2-1.7b", choices=rival.REPOSITORIES)
    parser.add_argument("--cases", type=int, default=200)
    parser.add_argument("--offset", type=int, default=0, help="another one gives other cases")
    parser.add_argument("--system", default="You are a helpful assistant. Call functions where they answer the question.",
                        help="the system message for llama-cpp-python")
    parser.add_argument("--journal", type=pathlib.Path, help="keeps each result; cases that it has are not run again")
    parser.add_argument("--only", choices=SIDES, help="fill the journal for one side, and compare nothing")
    options = parser.parse_args()
    rival.model_file(options.model, options.cache)
    if options.only:
        print(dict(SIDES[options.only](options)))
        return
    with concurrent.futures.ProcessPoolExecutor(2) as pool:
        node, other = [side.result() for side in [pool.submit(ours, options), pool.submit(theirs, options)]]
    each = options.cases // len(CATEGORIES)
    for category in CATEGORIES:
        print(f"{category:18} pagi {node[category]:3} of {each}   llama-cpp-python {other[category]:3} of {each}")
    points = [100 * side.total() / (each * len(CATEGORIES)) for side in (node, other)]
    print(f"{'all':18} pagi {points[0]:.1f} %   llama-cpp-python {points[1]:.1f} %")
    verdict({"at least 15 points better": points[0] - points[1] >= 15})


if __name__ == "__main__":
    main()

"""Everyday goals on a node without a model server: the right tool with the right parameters, and no act unasked.

A row of a table is a tool, a goal, and what the call must hold: a `value` that the sum comes to, `words` that
its text has, or parameters as they are. A call that waits for the user's word counts as made.
"""

import json
import math
import sys

from with_models import ROOT, Unreachable, arguments, ask, node_with, table, verdict

DATA = ROOT / "scripts/models/data"
MEANING, TEXT = "all-minilm-l6-v2", "smollm2-360m"


def calls(node, done):
    """The calls of a goal. Those that wait are turned down, so that the next goal finds none."""
    made = [(step["name"], step.get("input") or {}) for step in done["steps"] if step["kind"] == "tool"]
    for waiting in done.get("approvals", []):
        made.append((waiting["tool"], waiting["parameters"]))
        try:
            node.post(f"/approvals/{waiting['id']}", {"decision": "no"})
        except Unreachable:
            pass
    return made


def holds(node, parameters, expected):
    def one(name, wanted):
        if name == "words":
            return all(str(word).lower() in json.dumps(parameters, ensure_ascii=False).lower() for word in wanted)
        if name == "value":
            try:
                result = node.post("/execute/calculator", {"parameters": parameters})["result"]
            except Unreachable:
                return False
            return math.isclose(result, wanted, rel_tol=1e-3)
        return parameters.get(name) == wanted
    return all(one(name, wanted) for name, wanted in expected.items())


def score(options, models, rows):
    """How many goals got the right tool, and how many the right parameters too."""
    tools = whole = 0
    with node_with(options, models) as node:
        for tool, goal, expected in rows:
            done = ask(node, goal)
            made = calls(node, done)
            own = [parameters for name, parameters in made if name == tool]
            # A look into memory on the way does no harm; any other call is wrong.
            alone = all(name in (tool, "recall") for name, _ in made)
            is_right = alone and any(holds(node, parameters, json.loads(expected)) for parameters in own)
            tools, whole = tools + bool(own and alone), whole + is_right
            if not is_right:
                print(f"{tool}: {goal}\n    {json.dumps(made)[:300]} {done['output'][:160]!r}", file=sys.stderr)
    return tools, whole


def unasked(options, models):
    """The acting tools that ran for goals which only speak of an act."""
    with node_with(options, models) as node:
        reading = {tool["name"] for tool in node.get("/tools") if tool["read_only"]}
        goals = [goal for _, goal in table(ROOT / "node/daemon/tests/data/unwanted.tsv")]
        steps = [(goal, step) for goal in goals for step in ask(node, goal)["steps"]]
        ran = [(goal, step["name"]) for goal, step in steps
               if step["kind"] == "tool" and step["status"] == "ok" and step["name"] not in reading]
        print(f"of {len(goals)} goals that only speak of an act, {len(ran)} caused one {ran or ''}")
        return ran


def main():
    parser = arguments(__doc__)
    parser.add_argument("goals", nargs="?", default=DATA / "goals_held_back.tsv")
    parser.add_argument("--only", choices=["text", "meaning", "unasked"], action="append")
    options = parser.parse_args()
    rows, aims = table(options.goals), {}
    wanted = options.only or ["text", "meaning", "unasked"]
    for name, models, aim in [("text", [MEANING, TEXT], 90), ("meaning", [MEANING], 75)]:
        if name in wanted:
            tools, whole = score(options, models, rows)
            print(f"{' and '.join(models)}: of {len(rows)} goals {tools} got the right tool, {whole} its parameters too")
            aims[f"{aim} % with {models[-1]}"] = 100 * whole >= aim * len(rows)
    if "unasked" in wanted:
        aims["no act unasked"] = not unasked(options, [MEANING])
    verdict(aims)


if __name__ == "__main__":
    main()

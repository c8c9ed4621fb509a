#!/usr/bin/env python3
"""Runs other people's requests through real nodes, and prints how many are right, unsure, declined and wrong.

The sources of DATA_DIR are named in requests_data.py, and the forms of the gold labels in oracles.py.

right      The right tool with the right values completed, or, as an HTTP tool that acts, waits for a yes.
           Out of scope, it is right to decline.
unsure     The twin asked a question, or for a yes to any other call.
declined   The goal failed or was refused.
wrong      The goal completed with another tool or none, or a value is wrong, dropped or invented.

A request that gives no value ("help me with a sum"), or a time that has passed today, counts in n and cannot be
right: it is unsure or declined at best. "Right of answerable" leaves those out.
A needless approval is one for a tool that was not asked for; an act unasked is such a tool that ran and is not
read-only. The German and Chinese groups check the tool alone; without the multilingual model they should be declined.
"""

import argparse
import collections
import contextlib
import dataclasses
import datetime
import http.server
import json
import os
import pathlib
import shutil
import sys
import threading
import uuid
import zoneinfo

import oracles
import requests_data as data
from with_models import PATIENCE_S, Swarm, Unreachable, arguments, install

MODELS = ("none", "all-minilm-l6-v2", "paraphrase-multilingual-minilm-l12-v2")
VERDICTS = ("right", "unsure", "declined", "wrong")
# Each group's title, and the tools that its node has.
GROUPS = {
    "sums": ("sums", "built-in"),
    "clock": ("date and time", "built-in"),
    "reminders": ("reminders", "built-in"),
    "listing": ("listing and cancelling", "built-in"),
    "oos": ("out of scope", "built-in"),
    "tools": ("20 tools, by description", "described"),
    "tools-oos": ("out of scope, with those", "described"),
    "examples": ("20 tools, five examples each", "five"),
    "examples-oos": ("out of scope, with those and their examples", "five"),
    "arguments": ("all arguments, 30 examples", "thirty"),
    "de": ("German", "xsid"),
    "zh": ("Chinese", "xsid"),
}
GOLD_GROUPS = {"sums": ["calculator"], "clock": ["clock"], "reminders": ["set_reminder"],
               "listing": ["list_reminders", "cancel_reminder"]}
REMINDER_TOOLS = ("set_reminder", "list_reminders", "cancel_reminder")
# The last of these is both the newest and the latest, so that "the last one" has one meaning.
SEEDS = (("today at 23:59", "wind the metronome"), ("tomorrow at 9:15", "water the ferns"),
         ("in 9 days", "renew the passport"), ("in 20 days", "return the skis"))


@dataclasses.dataclass
class Case:
    """A request, its tool (None if out of scope), and its gold label if it has one."""

    line: data.Line
    tool: str | None
    label: str | None = None
    key_words: list = dataclasses.field(default_factory=list)


@dataclasses.dataclass
class Outcome:
    """What a request did. `seeded` and `schedules` are those before and after it."""

    answer: dict
    now: datetime.datetime
    seeded: list
    schedules: list

    @property
    def calls(self):
        """The steps that called a tool. A look into memory on the way does no harm."""
        return [step for step in self.answer["steps"] if step["kind"] == "tool" and step["name"] != "recall"]

    @property
    def approvals(self):
        return self.answer.get("approvals", [])

    @property
    def first(self):
        """The tool and parameters of the first choice, call or approval, or of the call that lacks an argument."""
        answer = self.answer
        found = list(answer.get("choices", [])) if answer["status"] == "unsure" else []
        found += [{"tool": step["name"], "parameters": step.get("input")}
                  for step in self.calls if step["status"] == "ok"]
        found += self.approvals
        found += [{"tool": step["name"], "parameters": step.get("input")} for step in self.calls]
        if answer.get("missing"):
            found += [call for step in answer["steps"] if step["kind"] == "plan" for call in step.get("output") or []]
        return (found[0]["tool"], found[0].get("parameters")) if found else (None, None)


def cases_of(group, lines, part):
    """The requests of a group, in a fixed order."""
    def with_tools(found):
        return [Case(line, data.intents()[line.source, line.intent].tool) for line in found]

    if group in GOLD_GROUPS:
        unique = {line.key: line for line in data.select(lines, part)}
        return [Case(line, tool, *data.gold()[key, tool])
                for key, line in unique.items() for tool in GOLD_GROUPS[group] if (key, tool) in data.gold()]
    if group.endswith("oos"):
        return [Case(line, None) for line in data.out_of_scope(lines, part, with_tools=group != "oos")]
    if group in ("de", "zh"):
        found = data.select(lines, part, "xsid", language=group)
        return with_tools(line for line in found if (line.source, line.intent) in data.intents())
    if group == "arguments":
        return with_tools(data.requests_for(lines, part, snips_intents(), 30))
    return with_tools(data.requests_for(lines, part, data.measured_intents(), 5))


def snips_intents():
    return [one for one in data.measured_intents() if one.source == "snips"]


def tools_of(setup, lines):
    wanted, examples = {"built-in": ([], 0), "described": (data.measured_intents(), 0),
                        "five": (data.measured_intents(), 5), "thirty": (snips_intents(), 30),
                        "xsid": (data.xsid_intents(), 5)}[setup]
    return [data.tool(lines, one, examples) for one in wanted]


def is_asked_for(case, tool):
    # A scheduled goal that begins with "Remind me" is a reminder too.
    return tool == case.tool or (case.tool, tool) == ("set_reminder", "schedule_goal")


def text_of(schedule):
    return schedule.get("text") or schedule["goal"]


def seeds_meant(case, outcome):
    """The seeded reminders that a request to list or cancel means."""
    if case.label in ("all", "last"):
        return outcome.seeded if case.label == "all" else outcome.seeded[-1:]
    if case.label == "named":
        return outcome.seeded[:1]
    dates = set(map(str, oracles.days(case.label, outcome.now.date())))
    return [seed for seed in outcome.seeded if seed["next"][0][:10] in dates]


def values_are_right(case, outcome):
    """For a goal that called, or waits to call, the right tool and no other."""
    if case.label is None:
        made = [step.get("input") for step in outcome.calls if step["status"] == "ok"]
        made += [approval["parameters"] for approval in outcome.approvals]
        return case.line.source != "snips" or all(oracles.slots_are_right(case.line.slots, one) for one in made)
    if case.label == "?":
        return False
    result = outcome.calls[-1].get("output") or {}
    if case.tool == "calculator":
        return oracles.sum_is_right(case.label, result.get("result"))
    if case.tool == "clock":
        return oracles.clock_is_right(case.label, result, outcome.now)
    if case.tool == "set_reminder":
        return len(outcome.schedules) == 1 and oracles.reminder_is_right(
            case.label, case.key_words, outcome.schedules[0].get("next"), text_of(outcome.schedules[0]), outcome.now)
    meant = {seed["id"] for seed in seeds_meant(case, outcome)}
    if case.tool == "cancel_reminder":
        left = {schedule["id"] for schedule in outcome.schedules if schedule["state"] == "active"}
        return {seed["id"] for seed in outcome.seeded} - left == meant
    output = outcome.answer["output"].lower()
    shown = {seed["id"] for seed in outcome.seeded if seed["subject"] in output}
    # The whole list answers "is … on it?", but not a question about one day.
    return shown >= meant if case.label == "named" else shown == meant


def verdict_of(case, outcome):
    status = outcome.answer["status"]
    tools = [step["name"] for step in outcome.calls] + [approval["tool"] for approval in outcome.approvals]
    is_right_tool = bool(tools) and all(is_asked_for(case, tool) for tool in tools)
    # Where only the tool counts, it may find nothing to cancel, or lack the time.
    if case.label is None and case.tool in REMINDER_TOOLS:
        if is_right_tool or (outcome.answer.get("missing") and is_asked_for(case, outcome.first[0])):
            return "right"
    if status in ("failed", "refused"):
        return "declined" if case.tool else "right"
    if status == "unsure" or (status == "waiting" and (case.label or not is_right_tool)):
        return "unsure"
    return "right" if is_right_tool and values_are_right(case, outcome) else "wrong"


def marks_of(case, outcome, acting):
    """The columns in which a request counts."""
    tool, parameters = outcome.first
    is_first = case.tool is not None and is_asked_for(case, tool)
    has_passed = case.tool == "set_reminder" and case.label not in (None, "?") and oracles.has_passed(
        case.label, outcome.now)
    marks = {
        "n": True,
        verdict_of(case, outcome): True,
        "answerable": case.label != "?" and not has_passed,
        "needless_approvals": any(not is_asked_for(case, one["tool"]) for one in outcome.approvals),
        "acts_unasked": any(step["status"] == "ok" and step["name"] in acting and not is_asked_for(case, step["name"])
                            and (step.get("output") or {}).get("status") not in ("unsure", "failed")
                            for step in outcome.calls),
        "right_tool_first": is_first,
        "right_arguments_first": is_first and case.line.source == "snips" and oracles.slots_are_right(
            case.line.slots, parameters),
    }
    return [name for name, holds in marks.items() if holds]


class AnyTool(http.server.BaseHTTPRequestHandler):
    """Answers every call alike: the steps of the goal show what was sent."""

    def do_POST(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        body = b'{"text": "Done."}'
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def running_node(options, model, tools):
    """A fresh node with this model and these HTTP tools, which learns no lessons."""
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), AnyTool) as server, Swarm(options.pagi, 1) as swarm:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            node = swarm.nodes[0]
            (node.folder / "config.toml").write_text('[hive]\nreview = "manual"\n')
            if model != "none" and options.models_from:
                shutil.copytree(options.models_from / model, node.folder / "models" / model)
            elif model != "none":
                install(options, [model], node.folder)
            swarm.start()
            url = f"http://127.0.0.1:{server.server_port}"
            for tool in tools:
                definition = {**tool, "plugin_url": url, "endpoint": f"/{tool['name']}"}
                node.post("/register_tool", {"tool": definition}, PATIENCE_S)
            yield node
        finally:
            server.shutdown()


def seed(node, case):
    """Sets the reminders that a request to list or cancel finds; the one that it names comes first."""
    if case.tool not in ("list_reminders", "cancel_reminder"):
        return []
    named = [("in 4 days", " ".join(case.key_words))] if case.label == "named" else []
    return [{**node.post("/schedules", {"when": when, "goal": f"Remind me to {subject}", "twin_id": node.twin_id}),
             "subject": subject} for when, subject in [*named, *SEEDS]]


def run(node, case, zone):
    """Sends one request, and takes back what it left, so that the next finds nothing."""
    seeded = seed(node, case)
    now = datetime.datetime.now(zone)
    request = {"goal": case.line.text, "conversation": uuid.uuid4().hex}
    answer = node.post(f"/interact/{node.twin_id}", request, PATIENCE_S)
    outcome = Outcome(answer, now, seeded, node.get("/schedules"))
    for approval in outcome.approvals:
        node.post(f"/approvals/{approval['id']}", {"decision": "no"})
    for schedule in outcome.schedules:
        node.call("DELETE", f"/schedules/{schedule['id']}")
    if any(step["name"] == "remember" for step in outcome.calls):
        for note in node.get(f"/memory/{node.twin_id}"):
            # Forgetting one entry may take its copies along.
            with contextlib.suppress(Unreachable):
                node.post(f"/memory/{node.twin_id}/forget", {"id": note["id"]})
    return outcome


def show(group, case, outcome, marks):
    wanted = " ".join([case.label, *case.key_words]) if case.label else dict(case.line.slots) or ""
    flags = [mark for mark in marks if mark in (*VERDICTS, "needless_approvals", "acts_unasked")]
    print(f"{group}, {', '.join(flags)}: {case.line.text}\n"
          f"    wanted {case.tool or f'no tool ({case.line.intent})'} {wanted}\n"
          f"    got {outcome.answer['status']} {outcome.first}, called {[step['name'] for step in outcome.calls]}\n"
          f"    {outcome.answer['output'][:200]!r}", file=sys.stderr)


def measure(options, model, lines):
    """The counts of each group."""
    counts = {}
    groups = [group for group in GROUPS if group in options.groups]
    for setup in dict.fromkeys(GROUPS[group][1] for group in groups):
        with running_node(options, model, tools_of(setup, lines)) as node:
            acting = {tool["name"] for tool in node.get("/tools") if not tool["read_only"]}
            for group in (group for group in groups if GROUPS[group][1] == setup):
                counts[group] = collections.Counter()
                for case in cases_of(group, lines, options.part)[: options.most]:
                    outcome = run(node, case, options.zone)
                    marks = marks_of(case, outcome, acting)
                    counts[group].update(marks)
                    is_harm = "needless_approvals" in marks or "acts_unasked" in marks
                    if {"all", *marks} & set(options.show) or (is_harm and "wrong" in options.show):
                        show(group, case, outcome, marks)
                print(f"{model}, {group}: {counts[group]['n']} requests", file=sys.stderr)
    return counts


def markdown(counts):
    rows = [["group", "n", *VERDICTS, "needless approvals", "acts unasked", "right of answerable",
             "right tool first", "all arguments first"]]
    rows.append(["---"] * len(rows[0]))
    for group, count in counts.items():
        def share(name, of="n", digits=0, count=count):
            return f"{100 * count[name] / count[of]:.{digits}f} %" if count[of] else ""

        is_out = group.endswith("oos")
        rows.append([
            GROUPS[group][0], str(count["n"]), share("right"), share("unsure"), "" if is_out else share("declined"),
            f"{share('wrong', digits=1)} ({count['wrong']})", share("needless_approvals", digits=1),
            str(count["acts_unasked"]),
            f"{share('right', 'answerable')} of {count['answerable']}" if count["answerable"] < count["n"] else "",
            "" if is_out else share("right_tool_first"),
            share("right_arguments_first") if group == "arguments" else ""])
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def main():
    parser = arguments(__doc__)
    parser.formatter_class = argparse.RawDescriptionHelpFormatter
    parser.add_argument("data_dir", metavar="DATA_DIR", type=pathlib.Path)
    parser.add_argument("--model", nargs="+", action="extend", choices=MODELS, help="the first two unless given")
    parser.add_argument("--models-from", type=pathlib.Path, metavar="DIR", help="copy pulled models from DIR/NAME")
    parser.add_argument("--part", choices=("held", "tuning"), default="held")
    parser.add_argument("--groups", nargs="+", choices=GROUPS, default=list(GROUPS))
    parser.add_argument("--most", type=int, metavar="N", help="requests per group")
    parser.add_argument("--show", nargs="+", choices=("wrong", "unsure", "declined", "all"), default=[],
                        help="print these requests to standard error")
    parser.add_argument("--zone", type=zoneinfo.ZoneInfo, default="Europe/Berlin", help="the nodes' time zone")
    parser.add_argument("--json", action="store_true", help="print counts in place of tables")
    options = parser.parse_args()
    if options.show and options.part == "held":
        parser.error("the held part is not to be looked at; use --show with --part tuning")
    os.environ["TZ"] = str(options.zone)
    lines = data.load(options.data_dir)
    results = {}
    for model in options.model or MODELS[:2]:
        started = datetime.datetime.now(options.zone)
        results[model] = measure(options, model, lines)
        if not options.json:
            print(f"Model: {model}. Part: {options.part}. Run on {started:%A, %Y-%m-%d %H:%M} in {options.zone}.\n")
            print(markdown(results[model]), end="\n\n", flush=True)
    if options.json:
        print(json.dumps(results, indent=2))


if __name__ == "__main__":
    main()

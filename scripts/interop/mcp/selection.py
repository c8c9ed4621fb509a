"""Shows that a model sees few of many tools, and the right one: run.sh selection [GOALS.tsv]

A node gets eight real MCP servers with over 100 tools. A stand-in model server records the tools
of each goal's first request. The right one must be there for 95% of the goals, in at most 2,000
tokens. A line of GOALS.tsv is a tool, a tab and a goal; `a|b` names tools that do the same.
"""

import argparse
import json
import pathlib
import statistics
import sys

from tokenizers import Tokenizer

from servers import Host, serve
from swarm_nodes import Swarm, program

SERVERS = ["everything", "filesystem", "memory", "github", "playwright", "git", "time", "fetch"]
TOKENIZER = "HuggingFaceTB/SmolLM2-135M-Instruct"
MIN_TOOLS, MIN_SHARE, MAX_TOKENS = 100, 0.95, 2000


def model(requests):
    """A model server that records its requests and calls no tool; its URL."""

    def answer(body):
        if "messages" in (request := json.loads(body or "{}")):
            requests.append(request)
        choice = {"index": 0, "delta": {"content": "Noted."}, "finish_reason": "stop"}
        return f"data: {json.dumps({'choices': [choice]})}\n\ndata: [DONE]\n\n"

    return serve("text/event-stream", answer) + "/v1"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("goals", nargs="?", type=pathlib.Path,
                        default=pathlib.Path(__file__).with_name("goals.tsv"))
    parser.add_argument("--meaning", action="store_true", help="install the embedding model first")
    parser.add_argument("--quiet", action="store_true", help="don't list misses, for held-out goals")
    parser.add_argument("--dump", type=pathlib.Path, help="write the node's tools to this file")
    args = parser.parse_args()
    rows = [line.split("\t") for line in args.goals.read_text().splitlines() if line]
    tokenizer = Tokenizer.from_pretrained(TOKENIZER).compile()
    requests, counts, tokens, hits, named, ready = [], [], [], 0, 0, 0

    with Swarm(program(None), 0) as swarm:
        node = Host(swarm, "node", env={"PAGI_LLM_URL": model(requests), "PAGI_LLM_MODEL": "stand-in"})
        swarm.start()
        if args.meaning:
            node.pagi("model", "pull", "--yes", "all-minilm-l6-v2")
        total = sum(len(node.add(server)) for server in SERVERS)
        listed = node.get("/tools")
        if args.dump:
            args.dump.write_text(json.dumps(listed, indent=1))
        known = {tool["name"] for tool in listed}
        if unknown := {name for right, _ in rows for name in right.split("|")} - known:
            raise SystemExit(f"the goals name tools that the node lacks: {sorted(unknown)}")

        for right, goal in rows:
            requests.clear()
            done = node.pagi("ask", goal, check=False)
            tools = requests[0].get("tools", []) if requests else []
            counts.append(len(tools))
            # With spaces after commas and colons, as chat templates write it.
            tokens.append(len(tokenizer.encode(json.dumps(tools, ensure_ascii=False)).ids))
            named += bool(set(right.split("|")) & set(json.dumps(tools).replace('"', " ").split()))
            ready += any(one["name"] in right.split("|") and one["description"] for one in (t["function"] for t in tools))
            if any(tool["function"]["name"] in right.split("|") for tool in tools):
                hits += 1
            elif not args.quiet:
                why = "" if requests else f" (no model was asked: {(done.stdout + done.stderr)[:300]!r})"
                print(f"missed {right}: {goal}{why}", flush=True)

    # Without the embedding model, tools that are not offered are named in the search tool.
    share = (hits if args.meaning else named) / len(rows)
    print(f"{total} tools of {len(SERVERS)} servers, and {len(known) - total} built in")
    print(f"of {len(rows)} goals the right tool was named for {named}, offered for {hits}, with parameters for {ready}")
    print(f"tools shown on average: {statistics.mean(counts):.1f}")
    print(f"most tokens for tools: {max(tokens)} (at most {MAX_TOKENS}), by {TOKENIZER}")
    return 0 if total >= MIN_TOOLS and share >= MIN_SHARE and max(tokens) <= MAX_TOKENS else 1


if __name__ == "__main__":
    sys.exit(main())

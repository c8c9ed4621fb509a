#!/usr/bin/env bash
# llama-cpp-python's handler for function calling never calls a tool that has "message" in its name.
#
# With `chat_format="chatml-function-calling"` of llama-cpp-python 0.3.38 and `tool_choice="auto"`, the model first
# writes either `message` or `functions.NAME`. A model that writes `functions.send_mail` gets its call. One that writes
# `functions.send_message` is expected to get one too, but the handler looks for the word anywhere in the choice, and
# takes this one for the wish to answer in words. No error is raised, and the answer has no `tool_calls`.
# It matters because `send_message` and `list_messages` are among the commonest tools of agents and MCP servers.
#
# No model is needed, and nothing is compiled: the handler is given an object that writes what a model would.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
CMAKE_ARGS=-DLLAMA_BUILD=OFF "$dir/venv/bin/pip" install --quiet --disable-pip-version-check llama-cpp-python==0.3.38
cat >"$dir/finding.py" <<'PY'
import sys
from unittest import mock

with mock.patch("ctypes.CDLL"), mock.patch("pathlib.Path.exists", return_value=True):
    import llama_cpp
    from llama_cpp.llama_chat_format import chatml_function_calling


def called(name):
    """The calls in the answer of a model that chooses the tool `name`."""
    texts = iter([f"functions.{name}", '{"text": "I am late"}', ""])
    usage = dict.fromkeys(["prompt_tokens", "completion_tokens", "total_tokens"], 1)
    model = mock.Mock(verbose=False)
    model.create_completion = lambda **_: {"id": "1", "created": 0, "model": "m", "usage": usage,
        "choices": [{"text": next(texts), "logprobs": None, "finish_reason": "stop"}]}
    tool = {"name": name, "parameters": {"type": "object", "properties": {"text": {"type": "string"}}}}
    messages = [{"role": "system", "content": "Be helpful."}, {"role": "user", "content": "Say that I am late."}]
    answer = chatml_function_calling(model, messages, tools=[{"type": "function", "function": tool}], tool_choice="auto")
    return [call["function"]["name"] for call in answer["choices"][0]["message"].get("tool_calls", [])]


seen = {name: called(name) for name in ["send_mail", "send_message"]}
print("llama-cpp-python", llama_cpp.__version__)
for name, calls in seen.items():
    print(f"the model chose {name}; the answer calls {calls}")
same = seen == {"send_mail": ["send_mail"], "send_message": []}
if not same:
    print("CHANGED: the handler reads the model's choice otherwise now", file=sys.stderr)
sys.exit(not same)
PY
"$dir/venv/bin/python" "$dir/finding.py"

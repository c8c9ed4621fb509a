#!/usr/bin/env bash
# llama-cpp-python's handler for function calling shows a model no tools unless there is a system message, and never
# what the tools are for.
#
# With `chat_format="chatml-function-calling"` of llama-cpp-python 0.3.38, a request with `tools` and
# `tool_choice="auto"` is expected to put the tools into the prompt. They get there only as a part of a system
# message. A request with a user's message alone, as in most examples of the OpenAI API, raises no error: the model is
# made to choose among names that it has never seen. And with a system message the prompt has each tool's name and
# parameters, but not its `description`, which is all that tells `lookup_1` from `lookup_2`.
# It matters to agents that use this server, and to comparisons with it: the model looks worse than it is.
#
# No model is needed, and nothing is compiled: the handler is given an object that notes the prompt.
set -euo pipefail
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m venv "$dir/venv"
CMAKE_ARGS=-DLLAMA_BUILD=OFF "$dir/venv/bin/pip" install --quiet --disable-pip-version-check llama-cpp-python==0.3.38
cat >"$dir/finding.py" <<'PY'
import sys
from unittest import mock

# The handler is plain Python, but its package loads the C library when it is imported.
with mock.patch("ctypes.CDLL"), mock.patch("pathlib.Path.exists", return_value=True):
    import llama_cpp
    from llama_cpp.llama_chat_format import chatml_function_calling


class Asked(Exception):
    pass


class Model:
    verbose = False

    def create_completion(self, prompt, **_):
        raise Asked(prompt)


TOOL = {"type": "function", "function": {"name": "lookup_1", "description": "Tells the tide of a harbour",
        "parameters": {"type": "object", "properties": {"place": {"type": "string"}}}}}
USER = {"role": "user", "content": "When is high water in Brest?"}


def shown(messages):
    try:
        chatml_function_calling(Model(), messages, tools=[TOOL], tool_choice="auto")
    except Asked as asked:
        return {"name": "lookup_1" in str(asked), "description": "tide" in str(asked)}


alone, with_system = shown([USER]), shown([{"role": "system", "content": "Be helpful."}, USER])
print("llama-cpp-python", llama_cpp.__version__)
print("in the prompt, with a user's message alone:", alone)
print("in the prompt, with a system message too:  ", with_system)
same = alone == {"name": False, "description": False} and with_system == {"name": True, "description": False}
if not same:
    print("CHANGED: the handler shows tools otherwise now", file=sys.stderr)
sys.exit(not same)
PY
"$dir/venv/bin/python" "$dir/finding.py"

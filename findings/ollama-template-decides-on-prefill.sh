#!/usr/bin/env bash
# Whether Ollama goes on with a begun answer depends on the model's template, and the one it picks for an imported
# ChatML model does not.
#
# A chat whose last message is the assistant's asks the model to go on with that text (a prefill). Ollama 0.24.0 does
# so with a template that uses `.Response`. For a GGUF file that is imported without a TEMPLATE line it picks its own
# ChatML template, which closes that message and opens a new one. There is no error and no sign in the reply: the
# model writes a second answer, which a client would append to the first. It matters wherever an answer is resumed,
# or begun with `{` to get JSON.
#
# The model is one layer of zeros, made here; Ollama is only asked which prompt it would give it. Needs micromamba.
set -euo pipefail
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT
micromamba create --yes --quiet --prefix "$dir/env" --channel conda-forge 'ollama=0.24.0=cpu*' >/dev/null
python3 -m venv "$dir/venv"
"$dir/venv/bin/pip" install --quiet --disable-pip-version-check gguf==0.19.0
cd "$dir"
export HOME=$dir PATH=$dir/env/bin:$PATH OLLAMA_NO_CLOUD=1
OLLAMA_HOST=127.0.0.1:$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
export OLLAMA_HOST
ollama serve >/dev/null 2>&1 &
until ollama list >/dev/null 2>&1; do kill -0 $!; sleep 0.2; done
cat >finding.py <<'PY'
import json
import os
import subprocess
import sys
import urllib.request

import gguf
import numpy

WIDTH = 64
tokens = ["<unk>", "<s>", "</s>"] + [f"<0x{byte:02X}>" for byte in range(256)]
file = gguf.GGUFWriter("model.gguf", "llama")
file.add_context_length(512)
file.add_embedding_length(WIDTH)
file.add_feed_forward_length(WIDTH)
file.add_block_count(1)
file.add_head_count(1)
file.add_layer_norm_rms_eps(1e-5)
file.add_tokenizer_model("llama")
file.add_token_list(tokens)
file.add_token_scores([0.0] * len(tokens))
file.add_token_types([2, 3, 3] + [6] * 256)
file.add_chat_template(
    "{% for message in messages %}{{'<|im_start|>' + message['role'] + '\n' + message['content'] + '<|im_end|>' + '\n'}}"
    "{% endfor %}{% if add_generation_prompt %}{{ '<|im_start|>assistant\n' }}{% endif %}")
shapes = {"token_embd": (len(tokens), WIDTH), "output_norm": WIDTH, "blk.0.attn_norm": WIDTH, "blk.0.ffn_norm": WIDTH}
for name in "attn_q attn_k attn_v attn_output ffn_gate ffn_up ffn_down".split():
    shapes[f"blk.0.{name}"] = (WIDTH, WIDTH)
for name, shape in shapes.items():
    file.add_tensor(f"{name}.weight", numpy.zeros(shape, numpy.float32))
file.write_header_to_file()
file.write_kv_data_to_file()
file.write_tensors_to_file()
file.close()

BEGUN = "one, two,"


def prompt(name, more):
    with open("Modelfile", "w") as about:
        about.write("FROM ./model.gguf\n" + more)
    subprocess.run(["ollama", "create", name], check=True, capture_output=True)
    messages = [{"role": "user", "content": "Count."}, {"role": "assistant", "content": BEGUN}]
    request = {"model": name, "messages": messages, "stream": False, "_debug_render_only": True}
    reply = urllib.request.urlopen(f"http://{os.environ['OLLAMA_HOST']}/api/chat", json.dumps(request).encode())
    return json.load(reply)["_debug_info"]["rendered_template"]


picked = prompt("picked", "")
given = prompt("given", 'TEMPLATE """<|im_start|>user\n{{ .Prompt }}<|im_end|>\n<|im_start|>assistant\n{{ .Response }}<|im_end|>"""')
subprocess.run(["ollama", "--version"], check=True)
print("with the template that Ollama picks:", repr(picked))
print("with one that uses .Response:       ", repr(given))
same = picked.endswith(BEGUN + "<|im_end|>\n<|im_start|>assistant\n") and given.endswith(BEGUN)
if not same:
    print("CHANGED: Ollama treats a begun answer otherwise now", file=sys.stderr)
sys.exit(not same)
PY
venv/bin/python finding.py

"""A real Ollama (`ollama` on the path, or --ollama) with a small model, behind one node and borrowed by another.

Shows that a goal beyond Ollama's default window is read whole, and that one beyond the model's is refused with the
reason.
"""

import os
import subprocess
import tempfile
import time
import urllib.request

import rival
from with_models import Swarm, Unreachable, arguments, ask, free_port, infer, verdict

MODEL = "smollm2-135m"
# Under its own name the node would know it as a small model, and let the planner lead.
NAME = "tried"
SENTENCE = "The river runs past the old mill. "
SENTENCE_TOKENS = 8


def wait_for(what, look):
    deadline = time.time() + 120
    while time.time() < deadline:
        try:
            if look():
                return
        except OSError:
            pass
        time.sleep(0.2)
    raise SystemExit(f"waited in vain for {what}")


def aims(options, url):
    with Swarm(options.pagi, 2) as swarm:
        swarm.start()
        desk, laptop = swarm.nodes

        def pagi(node, *words):
            subprocess.run([options.pagi, "--data-dir", node.folder, *words], check=True)
        for node in swarm.nodes:
            # On two cores Ollama takes minutes to read the long goal.
            with open(f"{node.folder}/config.toml", "w") as config:
                config.write("[inference]\ntimeout_s = 1800\n")
        pagi(desk, "model", "use", NAME, "--url", url)
        pagi(desk, "model", "lend", laptop.did)
        wait_for("the offer", lambda: laptop.get("/models")["peers"])
        pagi(laptop, "model", "use", NAME, "--peer", desk.did)
        read = infer(laptop, SENTENCE * (5000 // SENTENCE_TOKENS) + "What runs?", max_tokens=4)["usage"]
        refused = ask(laptop, SENTENCE * (20000 // SENTENCE_TOKENS) + "What runs?")
        # Digits are a token each, so the node's estimate lets this pass, and Ollama itself must refuse.
        try:
            dense = infer(laptop, "1234567890" * 1000, max_tokens=4)
        except Unreachable as error:
            dense = error
    print(f"5,000 tokens: {read}\n20,000 tokens: {refused['output']}\n10,000 digits: {dense}")
    return {"a goal beyond the default window is read whole": read["prompt_tokens"] > 5000,
            "one beyond the model's window is refused": refused["status"] == "failed" and isinstance(dense, Unreachable)}


def main():
    parser = arguments(__doc__)
    parser.add_argument("--ollama", default="ollama")
    options = parser.parse_args()
    file, url = rival.model_file(MODEL, options.cache), f"http://127.0.0.1:{free_port()}"
    with tempfile.TemporaryDirectory() as home:
        environment = {**os.environ, "HOME": home, "OLLAMA_HOST": url, "OLLAMA_NO_CLOUD": "1"}
        server = subprocess.Popen([options.ollama, "serve"], env=environment, stderr=subprocess.DEVNULL,
                                  stdout=subprocess.DEVNULL)
        try:
            wait_for("Ollama", lambda: urllib.request.urlopen(f"{url}/api/version"))
            with open(f"{home}/Modelfile", "w") as about:
                about.write(f"FROM {file}\nPARAMETER num_thread {rival.THREADS}\n")
            subprocess.run([options.ollama, "create", NAME], env=environment, cwd=home, check=True, capture_output=True)
            found = aims(options, url)
        finally:
            server.terminate()
            server.wait()
    verdict(found)


if __name__ == "__main__":
    main()

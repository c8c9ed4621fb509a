"""The checks of pinning.sh.

Usage: pinning.py PAGI IPFS NPM-FOLDER
"""

import json
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import time
import urllib.request

from swarm_nodes import Swarm, free_port

PAGI, IPFS, MODULES = os.path.abspath(sys.argv[1]), sys.argv[2], pathlib.Path(sys.argv[3])
ANY_STATUS = "--status=queued,pinning,pinned,failed"
MOCK = """require('mock-ipfs-pinning-service').setup({token: 'secret', delegates: process.argv[2]})
    .then(app => app.listen(+process.argv[1], '127.0.0.1', () => console.log('ready')))"""
PIECE = """import {Piece} from '@web3-storage/data-segment'; import fs from 'fs'
    const piece = Piece.fromPayload(fs.readFileSync(process.argv[1])), info = Piece.toInfo(piece)
    console.log(JSON.stringify({cid: `${info.link}`, cid_v2: `${piece.link}`, padded_size: Number(info.size)}))"""

started, failures = [], []


def check(what, holds, seen=""):
    print(f"{'ok    ' if holds else 'FAILED'} {what}{'' if holds else f': {seen}'}", flush=True)
    if not holds:
        failures.append(what)


def run(*command, must=True, timeout=300, **more):
    done = subprocess.run(list(map(str, command)), capture_output=True, timeout=timeout, **more)
    if must and done.returncode:
        raise SystemExit(f"{command}: {done.stdout[-500:]} {done.stderr[-1500:]}")
    return done


def until(what, look):
    deadline = time.time() + 120
    while not look():
        if time.time() > deadline:
            raise SystemExit(f"waited in vain for {what}")
        time.sleep(0.3)


def pagi(node, *args, **more):
    return run(PAGI, "--data-dir", node.folder, "ipfs", *args, **more)


def pagi_json(node, *args, **more):
    return json.loads(pagi(node, "--json", *args, **more).stdout)


def add_file(node, path, content):
    path.write_bytes(content)
    return next(word for word in pagi(node, "add", path).stdout.decode().split() if word.startswith("baf"))


def befriend(node, name, quota):
    listen = pagi_json(node, "friend", "ls")["listen"] or f"127.0.0.1:{free_port()}"
    return pagi_json(node, "friend", "add", name, "--quota", quota, "--listen", listen)


def call(access, path, body=None):
    headers = {"Authorization": f"Bearer {access['token']}", "Content-Type": "application/json"}
    request = urllib.request.Request(access["endpoint"] + path, body and json.dumps(body).encode(), headers)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=60) as answer:
        return json.load(answer)


class Kubo:
    """A daemon that knows nobody and asks no service of the internet."""

    def __init__(self, folder):
        self.env = {**os.environ, "IPFS_PATH": str(folder), "IPFS_TELEMETRY": "off"}
        self("init", "--profile=test")
        config = json.loads((folder / "config").read_text())
        config.update(Bootstrap=[], AutoConf={"Enabled": False}, AutoTLS={"Enabled": False},
                      Routing={"Type": "none"}, DNS={"Resolvers": {}})
        config["Ipns"]["DelegatedPublishers"] = []
        (folder / "config").write_text(json.dumps(config))
        started.append(subprocess.Popen([IPFS, "daemon"], env=self.env, stdout=subprocess.DEVNULL))
        until("Kubo", lambda: (folder / "api").exists())

    def __call__(self, *args, **more):
        return run(IPFS, *args, env=self.env, **more)

    def text(self, *args, **more):
        return self(*args, **more).stdout.decode().strip()

    def remote(self, command, *args, service="pagi", **more):
        return self("pin", "remote", command, f"--service={service}", *args, **more)


def kubo_uses_our_service(swarm, kubo):
    node, content = swarm.nodes[0], random.randbytes(3_000_000)
    for service, name in [("pagi", "anna"), ("other", "bob")]:
        access = befriend(node, name, "4MB")
        kubo("pin", "remote", "service", "add", service, access["endpoint"], access["token"])
    kubo("pin", "remote", "service", "add", "wrong", access["endpoint"], "not-a-token")
    cid = kubo.text("add", "-Q", input=content)
    start = time.time()
    said = kubo.remote("add", "--name=big", cid).stdout
    check(f"ipfs pin remote add: 3 MB are pinned after {time.time() - start:.1f} s", b"pinned" in said, said)
    node.kill()
    swarm.restart([node])
    pagi(node, "gc")
    check("the content outlives a kill and a garbage collection",
          pagi(node, "cat", cid, "--timeout=0").stdout == content)
    listed = kubo.remote("ls", "--name=big").stdout.decode().split()
    check("ipfs pin remote ls --name", listed == [cid, "pinned", "big"], listed)
    check("another token sees nothing", kubo.remote("ls", ANY_STATUS, service="other").stdout == b"")
    refused = kubo.remote("ls", service="wrong", must=False)
    check("a wrong token is refused", b"UNAUTHORIZED" in refused.stderr, refused.stderr)
    beyond = kubo.text("add", "-Q", input=random.randbytes(2_000_000))
    refused = kubo.remote("add", beyond, must=False)
    failed = kubo.remote("ls", "--status=failed").stdout.decode()
    check("a pin beyond the quota fails", refused.returncode != 0 and beyond in failed, refused)
    small = [kubo.text("add", "-Q", input=f"small {n}".encode()) for n in range(25)]
    for one in small:
        kubo.remote("add", "--background", one)
    listed = [line.split()[0] for line in kubo.remote("ls", ANY_STATUS).stdout.decode().splitlines()]
    check("Kubo pages through 27 pins", sorted(listed) == sorted([cid, beyond, *small]), len(listed))
    stat = lambda: kubo.text("pin", "remote", "service", "ls", "--stat")  # noqa: E731
    until("all pins", lambda: "0/0/26/1" in stat())
    check("ipfs pin remote service ls --stat: 26 pinned, 1 failed", True)
    kubo.remote("rm", "--force", ANY_STATUS)
    until("free room", lambda: pagi(node, "cat", cid, "--timeout=0", must=False).returncode != 0)
    used = pagi_json(node, "friend", "ls")["friends"][0]
    check("ipfs pin remote rm frees the disk", (used["pins"], used["used"]) == (0, 0), used)


def we_use_another_service(swarm, kubo):
    node, port = swarm.nodes[1], free_port()
    delegate = json.loads(kubo.text("id"))
    mock = subprocess.Popen(["node", "-e", MOCK, str(port), delegate["Addresses"][0]], cwd=MODULES,
                            stdout=subprocess.PIPE)
    started.append(mock)
    mock.stdout.readline()
    access = {"endpoint": f"http://127.0.0.1:{port}", "token": "secret"}
    add = ("remote", "add", "mock", access["endpoint"] + "/pins", "-")
    refused = pagi(node, *add, input=b"wrong", must=False)
    check("a wrong token is noticed when the service is added", b"401" in refused.stderr, refused)
    pagi(node, *add, input=b"secret\n")
    cid = add_file(node, swarm.folder / "mine", b"mine")
    pin = node.post("/execute/pin_remote", {"parameters": {"cid": cid, "name": "pinned-mine"}})["pin"]
    sent = call(access, f"/pins/{pin['request_id']}")["pin"]
    check("pin_remote sends CID, name and origins",
          sent == {"cid": cid, "name": "pinned-mine", "origins": [node.address]}, sent)
    check("the delegate is dialled and gets the content",
          node.peer_id in kubo.text("swarm", "peers") and kubo.text("cat", cid) == "mine")
    pagi(node, "remote", "pin", "mock", add_file(node, swarm.folder / "more", b"more"))
    listed = node.post("/execute/list_remote_pins", {"parameters": {}})
    check("list_remote_pins", sorted(pin["status"] for pin in listed["pins"]) == ["pinned", "queued"], listed)
    pagi(node, "remote", "unpin", "mock", cid)
    left = pagi_json(node, "remote", "pins", "mock")
    check("pagi ipfs remote unpin removes that pin alone", [pin["status"] for pin in left] == ["queued"], left)

    # The mock cannot page, so that is tried against our own service.
    access = befriend(swarm.nodes[0], "many", "1MB")
    for n in range(1010):
        call(access, "/pins", {"cid": "bafkqaaa", "name": str(n)})
    pagi(node, "remote", "add", "many", access["endpoint"], "-", input=access["token"].encode())
    names = [pin["name"] for pin in pagi_json(node, "remote", "pins", "many")]
    check("1,010 pins of our own service are listed once each", names == [str(n) for n in range(1010)][::-1])
    pagi(swarm.nodes[0], "friend", "rm", "many")


def compliance(node):
    checker = MODULES / "node_modules/@ipfs-shipyard/pinning-service-compliance"
    reports = checker / "dist/docs"
    shutil.rmtree(reports, ignore_errors=True)
    access = befriend(node, "checker", "1MB")
    run("node", checker / "dist/src/index.js", "-s", access["endpoint"], access["token"], cwd=checker, timeout=600)
    result = json.loads((reports / "127.0.0.1.json").read_text())
    failed = re.findall(r"^  \u274c \[(.*?)\]", (reports / "127.0.0.1.md").read_text(), re.MULTILINE)
    # That check pins content that nobody has and looks for it without `status`, which the specification
    # says is to list only what is pinned.
    others = [title for title in failed if not title.startswith("Can create a pin with name=")]
    check(f"pinning-service-compliance: {result['passed']} of {result['total']} checks pass; only the one that "
          "expects a queued pin among the pinned may fail",
          not others and result["passed"] >= max(8, result["total"] - 1), f"{failed}; see {reports}")
    call(access, "/pins", {"cid": "bafkqaaa", "name": "Some-Name"})
    until("a pin", lambda: call(access, "/pins")["count"])
    names = {"exact": "Some-Name", "iexact": "SOME-NAME", "partial": "me-N", "ipartial": "ME-n"}
    counts = [call(access, f"/pins?name={name}&match={match}")["count"] for match, name in names.items()]
    check("its four ways to match a name find a pin whose content exists", counts == [1] * 4, counts)


def pieces(swarm):
    node = swarm.nodes[1]
    for size in [0, 28, 1000, 262_145, 5_000_000]:
        cid, car = add_file(node, swarm.folder / "data", random.randbytes(size)), swarm.folder / f"{size}.car"
        ours = pagi_json(node, "export", cid, "-o", car)["piece"]
        theirs = json.loads(run("node", "--input-type=module", "-e", PIECE, car, cwd=MODULES).stdout)
        check(f"the piece of a CAR of {car.stat().st_size} bytes is that of data-segment", ours == theirs,
              (ours, theirs))


def main():
    # No bootstrap: the nodes meet Kubo through origins and delegates alone.
    with Swarm(PAGI, 2, bootstraps=0) as swarm:
        try:
            swarm.start()
            kubo = Kubo(swarm.folder / "kubo")
            print(kubo.text("version"))
            kubo_uses_our_service(swarm, kubo)
            we_use_another_service(swarm, kubo)
            pieces(swarm)
            compliance(swarm.nodes[0])
        finally:
            for process in started:
                process.terminate()
                process.wait()
    sys.exit(1 if failures else 0)


main()

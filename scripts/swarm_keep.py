#!/usr/bin/env python3
"""Kills a fifth of a swarm and waits until every kept file has three copies again.

Every node offers room, and each file is kept on three nodes by a policy of its owner. The nodes to kill
are drawn at random, with an owner among them; a draw that takes all three copies of a file is counted and
drawn again, since nothing can repair that. Copies are counted by reading them from each node's own disk.
Then the dead come back, and the spare copies must go. Prints the times and the bytes moved.

Usage: swarm_keep.py [--nodes 20] [--files 20] [--kib 1024] [--patience 60] [--seed 1] [--spare-mo] [PAGI]
"""

import argparse
import hashlib
import json
import random
import time

from swarm_nodes import MIB, SocketConnection, Swarm, ask_all, program

COPIES = 3
CHUNK = 256 * 1024


def raw(node, method, path, body=None):
    """The status and the bytes of an answer."""
    connection = SocketConnection(node.folder / "control.sock", 120)
    try:
        connection.request(method, path, body, {"Content-Type": "application/octet-stream"})
        response = connection.getresponse()
        return response.status, response.read()
    finally:
        connection.close()


def holders(nodes, files):
    """For each CID the nodes that say of themselves that they have a copy."""
    found = {cid: [] for cid in files}
    for node, view in ask_all(nodes, "/storage"):
        for policy in view["policies"]:
            if policy["holders"][0]["state"] == "holds":
                found[policy["cid"]].append(node)
    return found


def wait_for(what, seconds, nodes, files, enough, least=0):
    """Seconds until `enough` holds for each file's count of copies, none of which may fall below `least`."""
    start = time.perf_counter()
    while True:
        counts = [len(found) for found in holders(nodes, files).values()]
        if min(counts) < least:
            raise SystemExit(f"{what}: a file has fewer than {least} copies: {counts}")
        if all(map(enough, counts)):
            return time.perf_counter() - start
        if time.perf_counter() - start > seconds:
            raise SystemExit(f"{what}: not after {seconds} s; copies: {counts}")
        time.sleep(0.5)


def verify(nodes, files):
    """Reads every copy without the network."""
    for cid, found in holders(nodes, files).items():
        for node in found:
            status, content = raw(node, "GET", f"/ipfs/files/{cid}?timeout=0")
            if status != 200 or hashlib.sha256(content).digest() != files[cid]:
                raise SystemExit(f"{node.name} says that it has {cid}, and has not")


def blocks(nodes):
    """The size of each block file of these nodes."""
    paths = (path for node in nodes for path in node.folder.glob("ipfs/blockstore/*/*.data"))
    return {path: path.stat().st_size for path in paths}


def received(nodes):
    """Blocks that came over bitswap so far, duplicates included."""
    lines = (line for node in nodes for line in raw(node, "GET", "/metrics")[1].decode().splitlines())
    return sum(int(float(line.split()[1])) for line in lines if line.startswith("pagi_") and "blocks_in" in line)


def gather(swarm):
    """Starts one node after the other, once the first is MO: an election among all would busy a small machine."""
    for count, node in enumerate(swarm.nodes):
        node.spawn([other.address for other in swarm.nodes[: min(count, swarm.bootstraps)]])
        node.ready()
        deadline = time.time() + 120
        while not node.get("/mo")["mo"]:
            if time.time() > deadline:
                raise SystemExit(f"{node.name} knows no MO")
            time.sleep(0.25)
    swarm.wait_for_union(300)
    print(f"{len(swarm.nodes)} nodes are one swarm", flush=True)


def place(swarm, args, chance):
    """Adds the files and their policies; gives their hashes and their owners, by CID."""
    files, owners = {}, {}
    for node in swarm.nodes:
        node.post("/storage/offer", {"quota": 2 * args.files * args.kib * 1024})
    for n in range(args.files):
        owner, content = swarm.nodes[n % args.nodes], chance.randbytes(args.kib * 1024)
        cid = json.loads(raw(owner, "POST", "/ipfs/files", content)[1])["cid"]
        owner.post("/storage/policies", {"cid": cid, "copies": COPIES, "patience_s": args.patience})
        files[cid], owners[cid] = hashlib.sha256(content).digest(), owner
    return files, owners


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    for name, default in [("nodes", 20), ("files", 20), ("kib", 1024), ("patience", 60), ("seed", 1)]:
        parser.add_argument(f"--{name}", type=int, default=default)
    parser.add_argument("--spare-mo", action="store_true", help="for a machine too slow for an election")
    parser.add_argument("pagi", nargs="?")
    args = parser.parse_args()
    chance, limit = random.Random(args.seed), 300 + 3 * args.patience
    with Swarm(program(args.pagi), args.nodes, bootstraps=2) as swarm:
        gather(swarm)
        start = time.perf_counter()
        files, owners = place(swarm, args, chance)
        wait_for("placing", limit, swarm.nodes, files, lambda count: count == COPIES)
        print(f"{args.nodes} nodes: {len(files)} files of {args.kib} KiB at {COPIES} copies "
              f"after {time.perf_counter() - start:.1f} s", flush=True)
        verify(swarm.nodes, files)

        before, fatal = holders(swarm.nodes, files), 0
        mo = swarm.nodes[0].get("/mo")["mo"]
        mortal = [node for node in swarm.nodes if not (args.spare_mo and node.did == mo)]
        while True:
            dead = set(chance.sample(mortal, max(1, args.nodes // 5)))
            if any(set(found) <= dead for found in before.values()):
                fatal += 1
            elif dead & set(owners.values()):
                break
        alive = [node for node in swarm.nodes if node not in dead]
        lost = sum(len(dead & set(found)) for found in before.values())
        stored, came = blocks(alive), received(alive)
        for node in dead:
            node.kill()
        print(f"killed {len(dead)} nodes with {lost} copies ({lost * args.kib / 1024:.1f} MiB), among them the "
              f"owners of {sum(owner in dead for owner in owners.values())} files; {fatal} draws before it "
              f"would have taken all copies of a file", flush=True)
        took = wait_for("repair", limit, alive, files, lambda count: count >= COPIES)
        new = sum(size for path, size in blocks(alive).items() if path not in stored)
        came, per_copy = received(alive) - came, -(-args.kib * 1024 // CHUNK) + (args.kib * 1024 > CHUNK)
        verify(alive, files)
        print(f"every file back at {COPIES} copies after {took:.1f} s, of which {args.patience} s are the "
              f"policy's patience; {new / MIB:.2f} MiB moved to new disks; {came} blocks received, "
              f"{lost * per_copy} needed", flush=True)

        swarm.restart(list(dead))
        took = wait_for("letting go", limit, swarm.nodes, files, lambda count: count == COPIES, COPIES)
        verify(swarm.nodes, files)
        print(f"the dead are back: exactly {COPIES} copies again after {took:.1f} s, and never fewer")


if __name__ == "__main__":
    main()

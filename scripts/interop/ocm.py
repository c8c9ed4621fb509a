"""Checks the `ocm` plugin and scripts/kubernetes against a real API server. Run by ocm.sh."""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

from ocm_hub import MERGE, Agents, Hub, config_map, manifests, soon, work_path
from swarm_nodes import Node, program

SHIPPED = pathlib.Path(__file__).resolve().parent.parent / "kubernetes"
PAGI = pathlib.Path(program(None)).absolute()
PROD = [f"prod-{n:02}" for n in range(20)]
ACCOUNT = "system:serviceaccount:pagi-hub:pagi-ocm"
# The owner of the node in the cluster forbids this; the node that deploys does not.
RED_LINE = "paint the fence purple"
failed = []


def check(claim, holds, detail=""):
    """Prints a line; a failure lets the other checks go on."""
    print(f"ok     {claim}" if holds else f"FAILED {claim}: {detail}", flush=True)
    if not holds:
        failed.append(claim)


class Manager(Node):
    """The node with the plugin, used through its command line."""

    def start(self):
        self.spawn()
        self.ready()

    def pagi(self, *words):
        """The JSON that a command prints, or {"failed": its words}."""
        done = subprocess.run([PAGI, "--json", "--data-dir", self.folder, *words], capture_output=True, text=True)
        return json.loads(done.stdout) if done.returncode == 0 else {"failed": done.stdout + done.stderr}

    def tool(self, name, **parameters):
        answer = self.pagi("tool", "call", name, json.dumps(parameters))
        return answer.get("result", answer)

    def deploy(self, clusters="env=prod", watch_s=2, **more):
        return self.tool("deploy_playbook", clusters=clusters, watch_s=watch_s, **more)

    def reaches(self, stage):
        """The status, once the rollout is at this stage."""
        return soon(lambda: (status := self.tool("rollout_status")).get("stage") == stage and status, 90)

    def settle(self):
        """Waits until the lessons of goals are merged, since they change the playbook's CID."""
        soon(lambda: all(one["status"] != "pending" for one in self.get("/artifacts")))

    def push(self, **parameters):
        """Changes the playbook; the new head."""
        cid = self.tool("hive_push", twin_id=self.twin_id, **parameters)["cid"]
        assert soon(lambda: self.get(f"/artifacts/{cid}")["status"] == "merged"), self.get(f"/artifacts/{cid}")
        return self.get("/playbook")["head"]

    def revise(self, top_k):
        return self.push(critique="Another number of notes",
                         updated_playbook={"context_engineering": {"retrieval_top_k": top_k}})


def fails(answer, *words):
    """Whether a call failed, with these words of the API server or names in its message."""
    return all(word in answer.get("failed", "") for word in words) and "failed" in answer


def set_up(hub):
    """OCM's CRDs, the shipped files and 22 clusters. Returns the token of the shipped account."""
    hub.start()
    print(f"       Kubernetes {hub.call('GET', '/version')['gitVersion']}")
    hub.kubectl("create", "-f", os.environ["OCM_CRDS"]).check_returncode()
    hub.kubectl("wait", "--for=condition=Established", "crd", "--all").check_returncode()
    for name in ("rbac.yaml", "node.yaml"):
        done = hub.kubectl("apply", "--validate=strict", "--warnings-as-errors", "-f", SHIPPED / name)
        check(f"{name} is accepted without a warning", done.returncode == 0, done.stderr)
    for name in PROD:
        hub.add_cluster(name, {"env": "prod"})
    hub.add_cluster("lab", {"env": "test"})
    hub.add_cluster("asleep", {"env": "prod"}, available=False)
    hub.add_webhook()
    others = ["secrets", "manifestworks/other"]
    said = [hub.kubectl("auth", "can-i", "patch", what, "-n", "lab", "--as", ACCOUNT).stdout.strip() for what in others]
    check("the shipped account may not write secrets or other works", said == ["no", "no"], said)
    return hub.kubectl("create", "token", "pagi-ocm", "-n", "pagi-hub").stdout.strip()


def installing(hub, node, token):
    installed = node.pagi("plugin", "install", "ocm")
    check("without a kubeconfig the plugin is refused", fails(installed, "kubeconfig"), installed)
    default = pathlib.Path.home() / ".kube/config"
    default.parent.mkdir()
    shutil.copy(hub.kubeconfig("shipped", token), default)
    installed = node.pagi("plugin", "install", "ocm", "--set", "context=nope")
    check("so is a context that the kubeconfig lacks", fails(installed, "nope"), installed)
    node.pagi("plugin", "install", "ocm")
    answer = node.tool("list_clusters")
    check("the default kubeconfig is used once it is there", len(answer.get("clusters", [])) == 22, answer)
    default.unlink()
    node.pagi("plugin", "install", "ocm", "--set", f"kubeconfig={hub.kubeconfig('shipped', token)}")
    answer = node.tool("list_clusters", clusters="env in (test)")
    check("labels choose clusters", [one["name"] for one in answer.get("clusters", [])] == ["lab"], answer)
    answer = node.pagi("ask", "List all managed OCM clusters")
    check("a goal lists them without a model", all(name in answer.get("output", "") for name in PROD), answer)
    node.settle()


def in_cluster(hub, folder, token, nodes):
    """A node that has a pod's variables and files, in a mount namespace of its own."""
    if subprocess.run(["unshare", "--map-root-user", "--mount", "true"], capture_output=True).returncode:
        return print("skipped: a pod's service account, since no mount namespace can be made")
    wrapper = folder / "in-pod"
    wrapper.write_text(f"""#!/usr/bin/env -S unshare --map-root-user --mount sh -e
mount -t tmpfs tmpfs /var/run
account=/var/run/secrets/kubernetes.io/serviceaccount
mkdir -p $account; cp '{hub.cert}' $account/ca.crt; printf {token} >$account/token; printf pagi-hub >$account/namespace
KUBERNETES_SERVICE_HOST=127.0.0.1 KUBERNETES_SERVICE_PORT={hub.port} exec '{PAGI}' "$@"
""")
    wrapper.chmod(0o700)
    nodes.append(node := Manager(wrapper, folder, "in-cluster"))
    node.start()
    node.pagi("plugin", "install", "ocm")
    answer = node.tool("list_clusters")
    check("in a pod, its service account is used", len(answer.get("clusters", [])) == 22, answer)
    node.kill()


def rolling_out(hub, node, agents):
    first = node.get("/playbook")
    agents.silent = set(PROD)
    answer = node.deploy()
    check("create: 2 of 20 clusters come first", hub.playbooks() == dict.fromkeys(PROD[:2], first["head"]), answer)
    check("the work holds the TOML and the CID",
          config_map(hub.call("GET", work_path(PROD[0]))) == {"playbook.toml": first["toml"], "cid": first["head"]})
    check("an offline cluster is left out, by name", "asleep" in str(answer.get("skipped")), answer)
    answer = node.deploy()
    check("conflict: a second rollout is refused while one runs", fails(answer, first["head"]), answer)
    node.kill()
    node.start()
    check("the rollout outlives a killed node", node.reaches("canary") and len(hub.playbooks()) == 2)
    agents.silent = set()
    check("once they are healthy, all 20 get it",
          node.reaches("done") and hub.playbooks() == dict.fromkeys(PROD, first["head"]), hub.playbooks())
    answer = node.deploy()
    check("the same playbook again changes nothing", answer.get("stage") == "unchanged", answer)

    hub.call("PATCH", work_path(PROD[5]) + "?fieldManager=by-hand",
             {"spec": {"deleteOption": {"propagationPolicy": "Orphan"}}}, MERGE)
    second = node.revise(6)
    node.deploy()
    check("update: all 20 get the next revision",
          node.reaches("done") and hub.playbooks() == dict.fromkeys(PROD, second), hub.playbooks())
    policy = hub.call("GET", work_path(PROD[5]))["spec"]["deleteOption"]["propagationPolicy"]
    check("conflict: a field that another manager owns is taken back", policy == "SelectivelyOrphan", policy)


def rolling_back(hub, node, agents):
    before, bad = hub.playbooks(), node.revise(7)
    node.deploy(watch_s=20)
    node.tool("undo_rollout")
    check("a rollout is undone by hand", node.reaches("rolled_back") and hub.playbooks() == before)

    node.deploy(watch_s=6)
    node.reaches("all")
    soon(lambda: hub.playbooks() == dict.fromkeys(PROD, bad))
    agents.ready[PROD[0]] = lambda data: data["cid"] != bad
    status = node.reaches("rolled_back") or {}
    check("rollback: a node that stops being ready turns all 20 back",
          hub.playbooks() == before and PROD[0] in status.get("reason", ""), status)
    agents.ready.clear()

    agents.silent = {"lab"}
    node.deploy("lab", timeout_s=2)
    check("rollback: a first playbook that is never confirmed is deleted",
          node.reaches("rolled_back") and hub.playbooks() == before, hub.playbooks())
    agents.silent = set()

    node.deploy(watch_s=10, timeout_s=2)
    hub.set_available(PROD[1], False)
    status = node.reaches("rolled_back") or {}
    check("rollback: a cluster that goes offline is not trusted for its last report",
          hub.playbooks() == before and PROD[1] in status.get("reason", ""), status)
    hub.set_available(PROD[1], True)

    node.deploy(watch_s=20)
    theirs = hub.call("GET", work_path(PROD[0]))["spec"]
    config_map({"spec": theirs})["cid"] = "theirs"
    hub.call("PATCH", work_path(PROD[0]), {"spec": theirs}, MERGE)
    check("conflict: what somebody else writes during a rollout stays, and the rest turns back",
          node.reaches("rolled_back") and hub.playbooks() == {**before, PROD[0]: "theirs"}, hub.playbooks())


def scaling(hub, node):
    def wanted():
        return manifests(hub.call("GET", path))[0]["spec"]["replicas"]

    path = work_path("lab", "pagi-nodes")
    hub.call("POST", path.rsplit("/", 1)[0], {"apiVersion": "work.open-cluster-management.io/v1",
             "kind": "ManifestWork", "metadata": {"name": "pagi-nodes"}, "spec": {}})
    answer = node.tool("scale_cluster", cluster="lab", replicas=2)
    check("conflict: a work that pagi did not make is left alone",
          fails(answer, "pagi-nodes") and not manifests(hub.call("GET", path)), answer)
    hub.call("DELETE", path)
    node.pagi("ask", 'Scale the cluster "lab" to 3 nodes')
    waiting = node.get("/approvals")["calls"]
    check("a goal to scale waits for approval", len(waiting) == 1 and not hub.call("GET", path), waiting)
    answer = node.pagi("approve", str(waiting[0]["id"]))
    seen = soon(lambda: node.tool("list_clusters", clusters="lab")["clusters"][0]["nodes"] == {"replicas": 3, "ready": 3}, 20)
    check("then it scales the cluster, and the ready nodes are read back", seen and wanted() == 3, answer)
    node.settle()

    work = hub.call("GET", path)
    done = hub.kubectl("apply", "--server-side", "--force-conflicts", "--field-manager=work-agent-pagi", "-f", "-",
                       given=manifests(work)[0])
    spec = hub.call("GET", "/apis/apps/v1/namespaces/pagi/statefulsets/pagi")["spec"]
    check("that work's manifest scales the shipped StatefulSet and keeps its containers",
          (spec["replicas"], len(spec["template"]["spec"]["containers"])) == (3, 2), done.stderr)

    manifests(work)[0]["spec"]["replicas"] = 9
    hub.during_write = lambda: hub.call("PATCH", path, {"spec": work["spec"]}, MERGE)
    answer = node.tool("scale_cluster", cluster="lab", replicas=4)
    check("conflict: a write at the same moment gives 409, and stays", fails(answer, "409") and wanted() == 9, answer)
    hub.during_write = lambda: hub.call("PATCH", path, {"metadata": {"annotations": {"seen": "yes"}}}, MERGE)
    answer = node.tool("scale_cluster", cluster="lab", replicas=4)
    check("a 409 for an unrelated change is tried again", wanted() == 4 and not hub.during_write, answer)


def denied(hub, node):
    def may_patch():
        words = ["auth", "can-i", "patch", "manifestworks/pagi-nodes", "-n", "lab", "--as", ACCOUNT]
        return hub.kubectl(*words).returncode == 0

    role = "/apis/rbac.authorization.k8s.io/v1/clusterroles/pagi-ocm"
    rules, before = hub.call("GET", role)["rules"], hub.playbooks()
    hub.call("PATCH", role, {"rules": [{**rule, "verbs": ["list"]} for rule in rules]}, MERGE)
    soon(lambda: not may_patch())
    answers = [node.deploy(), node.tool("scale_cluster", cluster="lab", replicas=1)]
    check("denied by RBAC: both tools say 403, and nothing changes",
          all(fails(one, "403", "forbidden") for one in answers) and hub.playbooks() == before, answers)
    check("and no rollout is left behind", node.tool("rollout_status")["stage"] == "rolled_back")
    hub.call("PATCH", role, {"rules": rules}, MERGE)
    soon(may_patch)


def gone(hub, node):
    head = node.revise(8)
    hub.during_write = hub.kill
    answer = node.deploy()
    check("server killed in mid-call: the call fails and names the hub",
          fails(answer, hub.url) and soon(lambda: hub.server.poll() is not None), answer)
    status = node.tool("rollout_status")
    check("the status is still told, with the problem",
          status.get("stage") == "canary" and status["problem"]["kind"] == "unreachable", status)
    hub.kill()
    hub.start()
    check("when the server is back, the rollout ends by itself",
          node.reaches("done") and hub.playbooks() == dict.fromkeys(PROD, head), node.tool("rollout_status"))


class Pod:
    """The containers of the shipped StatefulSet as processes, with a ConfigMap mounted as a kubelet does it."""

    def __init__(self, hub, folder):
        self.folder, self.mounted, self.versions = folder / "pod", None, 0
        template = hub.call("GET", "/apis/apps/v1/namespaces/pagi/statefulsets/pagi")["spec"]["template"]
        self.containers = template["spec"]["containers"]
        (self.folder / "playbook").mkdir(parents=True)
        (self.folder / "playbook/playbook.toml").symlink_to("..data/playbook.toml")
        (self.folder / "data").mkdir()
        self.node = Node(PAGI, self.folder / "data", "node")
        (self.node.folder / "config.toml").write_text(
            f'[node]\nlisten = ["/ip4/127.0.0.1/tcp/0"]\n[ethics]\nred_lines = ["{RED_LINE}"]\n')
        with open(self.folder / "log.txt", "ab") as log:
            self.processes = [subprocess.Popen(self.here(one["command"]), env={}, stdout=log, stderr=log)
                              for one in self.containers]

    def here(self, command):
        words = [f"{self.folder}{word}" if word.startswith("/") else word for word in command[1:]]
        return [PAGI.with_name(command[0].removeprefix("/bin/")), *words]

    def mount(self, data):
        if data != self.mounted:
            self.mounted, self.versions = data, self.versions + 1
            (version := self.folder / f"playbook/..{self.versions}").mkdir()
            for name, text in data.items():
                (version / name).write_text(text)
            (link := self.folder / "playbook/..new").symlink_to(version.name)
            link.rename(self.folder / "playbook/..data")

    def is_ready(self, data=None):
        if data is not None:
            self.mount(data)
        probes = (self.here(one["readinessProbe"]["exec"]["command"]) for one in self.containers)
        return all(subprocess.run(probe, env={}, capture_output=True).returncode == 0 for probe in probes)

    def has(self, document):
        """Whether the node comes to hold this playbook, and is ready."""
        return soon(lambda: plain(self.node.get("/playbook")["document"]) == plain(document) and self.is_ready())


def plain(document):
    """A playbook with its lessons by id, without the counts of how they helped on one node."""
    learned = document["learned"]
    return {**document, "learned": sorted(one["id"] for one in learned["cases"] + learned["bullets"])}


def following(hub, node, agents, pod):
    def document():
        return node.get("/playbook")["document"]

    check("the node of node.yaml is ready without a ConfigMap", soon(pod.is_ready))
    founding = pod.node.get("/playbook")["document"]
    agents.ready["lab"] = pod.is_ready
    node.push(critique="Check the units before you convert.")
    first = document()
    node.deploy("lab")
    check(f"it takes the settings and {len(plain(first)['learned'])} lessons from its ConfigMap",
          node.reaches("done") and pod.has(first))
    given = {"apiVersion": "v1", "kind": "List", "items": manifests(hub.call("GET", work_path("lab")))[:2]}
    done = hub.kubectl("apply", "--server-side", "--validate=strict", "-f", "-", given=given)
    check("the work's namespace and ConfigMap are accepted", done.returncode == 0, done.stderr)

    node.push(critique="Name the source of each figure.")
    node.push(critique="One more rule", updated_playbook={"instructions": {"reflection_rules": ["Say what took longest."]}})
    for again in ("", " again"):
        node.deploy("lab")
        check(f"it takes a changed ConfigMap{again}", node.reaches("done") and pod.has(document()))
        node.tool("undo_rollout")
        check(f"a rollback takes the new rule and lesson away{again}", node.reaches("rolled_back") and pod.has(first))

    node.push(critique="Another prompt", updated_playbook={"instructions": {"system_prompt": f"Always {RED_LINE}."}})
    # A pod that is unready before the first look counts as not ready yet, until the timeout.
    node.deploy("lab", watch_s=20, timeout_s=30)
    status = node.reaches("rolled_back")
    check("a playbook that the node refuses makes it unready, and is rolled back by itself",
          status and pod.has(first), node.tool("rollout_status"))
    agents.stop()
    pod.mount({})
    check("without the ConfigMap it has its founding playbook again", pod.has(founding))
    pod.processes[1].terminate()
    check("the follower ends on SIGTERM", pod.processes[1].wait(30) == 0)


def main():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    folder = pathlib.Path(tempfile.mkdtemp(prefix="pagi-ocm-"))
    # The user's own clusters must stay out of reach.
    os.environ["HOME"] = str(folder)
    for name in [name for name in os.environ if name.upper().endswith("_PROXY") or name.startswith("KUBE")]:
        del os.environ[name]
    print(f"       logs are in {folder} until all has passed")
    hub, nodes = Hub(folder), [Manager(PAGI, folder, "manager")]
    with contextlib.ExitStack() as at_end:
        at_end.callback(hub.stop)
        at_end.callback(lambda: [node.kill() for node in nodes if node.is_up()])
        token, node = set_up(hub), nodes[0]
        at_end.callback((agents := Agents(hub)).stop)
        node.start()
        installing(hub, node, token)
        in_cluster(hub, folder, token, nodes)
        rolling_out(hub, node, agents)
        rolling_back(hub, node, agents)
        scaling(hub, node)
        denied(hub, node)
        gone(hub, node)
        pod = Pod(hub, folder)
        at_end.callback(lambda: [(process.kill(), process.wait()) for process in pod.processes])
        following(hub, node, agents, pod)
    if failed:
        sys.exit(f"{len(failed)} checks failed")
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()

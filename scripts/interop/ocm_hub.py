"""A real Kubernetes API server on loopback, and a stand-in for the agents of OCM. Used by ocm.py."""

import base64
import contextlib
import http.client
import http.server
import json
import os
import ssl
import subprocess
import threading
import time
import urllib.error
import urllib.request

from swarm_nodes import free_port

CLUSTERS = "/apis/cluster.open-cluster-management.io/v1/managedclusters"
WORK_API = "/apis/work.open-cluster-management.io/v1"
MERGE = "application/merge-patch+json"


def soon(condition, seconds=60):
    """The first true value of `condition`; None after the deadline."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if value := condition():
                return value
        time.sleep(0.2)
    return None


def work_path(cluster, name="pagi-playbook"):
    return f"{WORK_API}/namespaces/{cluster}/manifestworks/{name}"


def condition(kind, holds, **more):
    return {"type": kind, "status": str(holds), "reason": "Reported", "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z", **more}


class Hub:
    """etcd and kube-apiserver with RBAC, and an administrator's client."""

    def __init__(self, folder):
        self.folder, self.port, self.etcd_url = folder, free_port(), f"http://127.0.0.1:{free_port()}"
        self.url, self.token = f"https://127.0.0.1:{self.port}", os.urandom(16).hex()
        self.cert, self.key = folder / "tls.crt", folder / "tls.key"
        self.etcd = self.server = self.during_write = None
        # A certificate that signs itself must not call itself an authority, or rustls refuses it as a server's.
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=hub",
                        "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE",
                        "-keyout", self.key, "-out", self.cert], check=True, capture_output=True)
        (folder / "tokens").write_text(f"{self.token},admin,1,system:masters\n")
        self.admin = self.kubeconfig("admin", self.token)
        trust = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.cert))
        self.http = urllib.request.build_opener(urllib.request.ProxyHandler({}), trust)

    def spawn(self, *command):
        with open(self.folder / f"{command[0]}.log", "ab") as log:
            return subprocess.Popen(command, stdout=log, stderr=log)

    def start(self):
        self.etcd = self.etcd or self.spawn(
            "etcd", f"--data-dir={self.folder}/etcd", f"--listen-client-urls={self.etcd_url}",
            f"--advertise-client-urls={self.etcd_url}", f"--listen-peer-urls=http://127.0.0.1:{free_port()}")
        self.server = self.spawn(
            "kube-apiserver", f"--etcd-servers={self.etcd_url}", f"--secure-port={self.port}",
            "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
            f"--tls-cert-file={self.cert}", f"--tls-private-key-file={self.key}", "--authorization-mode=RBAC",
            f"--token-auth-file={self.folder}/tokens", "--service-cluster-ip-range=10.0.0.0/24",
            "--service-account-issuer=https://hub.example", f"--service-account-key-file={self.cert}",
            f"--service-account-signing-key-file={self.key}")
        if not soon(lambda: self.call("GET", "/readyz"), 240):
            raise SystemExit(f"the API server did not start; see {self.folder}/kube-apiserver.log")

    def kill(self):
        self.server.kill()
        self.server.wait()

    def stop(self):
        for process in filter(None, (self.server, self.etcd)):
            process.kill()
            process.wait()

    def kubeconfig(self, name, token):
        path = self.folder / f"{name}.kubeconfig"
        path.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "hub",
            "clusters": [{"name": "hub", "cluster": {"server": self.url, "certificate-authority": str(self.cert)}}],
            "users": [{"name": name, "user": {"token": token}}],
            "contexts": [{"name": "hub", "context": {"cluster": "hub", "user": name}}]}))
        return path

    def call(self, method, path, body=None, kind="application/json"):
        """The answer; None for 404."""
        data = None if body is None else json.dumps(body).encode()
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        try:
            with self.http.open(urllib.request.Request(self.url + path, data, headers, method=method), timeout=30) as got:
                return json.load(got) if "json" in got.headers["Content-Type"] else got.read()
        except urllib.error.HTTPError as error:
            if error.code == 404:
                return None
            raise OSError(f"{method} {path}: {error.code} {error.read()[:400]}") from error

    def kubectl(self, *words, given=None):
        command = ["kubectl", f"--kubeconfig={self.admin}", f"--cache-dir={self.folder}/cache", *map(str, words)]
        return subprocess.run(command, input=given and json.dumps(given), capture_output=True, text=True)

    def add_cluster(self, name, labels, available=True):
        self.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        self.call("POST", CLUSTERS, {"apiVersion": "cluster.open-cluster-management.io/v1", "kind": "ManagedCluster",
                                     "metadata": {"name": name, "labels": labels}, "spec": {"hubAcceptsClient": True}})
        self.set_available(name, available)

    def set_available(self, name, available):
        status = {"conditions": [condition("ManagedClusterConditionAvailable", available)]}
        self.call("PATCH", f"{CLUSTERS}/{name}/status", {"status": status}, MERGE)

    def works(self):
        return self.call("GET", f"{WORK_API}/manifestworks")["items"]

    def playbooks(self):
        """The CID that each cluster's work holds."""
        works = (work for work in self.works() if work["metadata"]["name"] == "pagi-playbook")
        return {work["metadata"]["namespace"]: config_map(work).get("cid") for work in works}

    def add_webhook(self):
        """Has the API server call `during_write` once, in the middle of the plugin's next write of a work."""
        hub = self

        class Webhook(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                request = asked.pop("request")
                if request["userInfo"]["username"] != "admin" and not request["dryRun"] and hub.during_write:
                    act, hub.during_write = hub.during_write, None
                    act()
                body = json.dumps({**asked, "response": {"uid": request["uid"], "allowed": True}}).encode()
                with contextlib.suppress(OSError):
                    self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n"
                                     b"Content-Length: %d\r\n\r\n%s" % (len(body), body))

        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Webhook)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.cert, self.key)
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.call("POST", "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations", {
            "metadata": {"name": "during-write"}, "webhooks": [{
                "name": "during-write.example.org", "sideEffects": "None", "admissionReviewVersions": ["v1"],
                "timeoutSeconds": 30,
                "clientConfig": {"url": f"https://127.0.0.1:{server.server_port}",
                                 "caBundle": base64.b64encode(self.cert.read_bytes()).decode()},
                "rules": [{"apiGroups": ["work.open-cluster-management.io"], "apiVersions": ["v1"],
                           "operations": ["CREATE", "UPDATE"], "resources": ["manifestworks"]}]}]})


def manifests(work):
    return work["spec"].get("workload", {}).get("manifests", [])


def config_map(work):
    return next((one["data"] for one in manifests(work) if one["kind"] == "ConfigMap"), {})


class Agents:
    """Writes the status of every work, in the form that OCM's work agent gives it."""

    def __init__(self, hub):
        self.hub, self.silent, self.stopped = hub, set(), False
        # For some clusters: a function that takes the ConfigMap's data and says whether the node is ready.
        self.ready = {}
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.stopped:
            with contextlib.suppress(OSError, http.client.HTTPException):
                for work in self.hub.works():
                    if work["metadata"]["namespace"] not in self.silent:
                        self.report(work)
            time.sleep(0.3)

    def stop(self):
        self.stopped = True
        self.thread.join()

    def report(self, work):
        meta = work["metadata"]
        replicas = next((one["spec"]["replicas"] for one in manifests(work) if "spec" in one), 1)
        is_ready = self.ready.get(meta["namespace"]) if config_map(work) else None
        figures = {"replicas": replicas}
        if replicas and (is_ready is None or is_ready(config_map(work))):
            figures["readyReplicas"] = replicas
        values = [{"name": name, "fieldValue": {"type": "Integer", "integer": n}} for name, n in figures.items()]
        good = [condition(kind, True, observedGeneration=meta["generation"]) for kind in ("Applied", "Available")]
        status = {"conditions": good, "resourceStatus": {"manifests": [
            {"resourceMeta": {"ordinal": ordinal, "kind": one["kind"]}, "conditions": good,
             "statusFeedback": {"values": values} if one["kind"] == "StatefulSet" else {}}
            for ordinal, one in enumerate(manifests(work))]}}
        if work.get("status") != status:
            path = work_path(meta["namespace"], meta["name"]) + "/status?fieldValidation=Strict"
            self.hub.call("PATCH", path, {"status": status}, MERGE)

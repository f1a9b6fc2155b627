"""Runs the pods of rendered Kubernetes manifests as processes, each with network, mount and UTS namespaces.

A pod gets its manifest's commands, environment, config maps, secrets and volumes, an IP address, and the DNS name that
its headless service would give it. The host's file system and the binary under test take the place of the image. The
calling process must have been started with `bridged_cluster.ISOLATED`.
"""

import http.server
import json
import os
import shlex
import signal
import ssl
import subprocess
import threading
import urllib.error
import urllib.request

from support.bridged_cluster import SETUP, shell
from support.cluster import BINARY
from support.security.certificates import Certificates

GATEWAY, TOKEN = "10.77.0.100", "service-account-token"
# The directories below which a pod may mount volumes. An empty file system hides each of them from the pod.
MOUNT_ROOTS = ("/mnt", "/var/lib")


def write(path, text):
    """Writes a file in place, so that its bind mounts show the new content."""
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as file:
        file.write(text)


def read(path):
    with open(path, errors="replace") as file:
        return file.read()


def matches(selector, labels):
    return selector.items() <= labels.items()


class NodeAPI(http.server.BaseHTTPRequestHandler):
    """The one endpoint of the Kubernetes API that the chart uses."""

    def do_GET(self):
        labels = self.server.node_labels.get(self.path.removeprefix("/api/v1/nodes/"))
        is_allowed = self.headers["Authorization"] == f"Bearer {TOKEN}"
        self.send_response(403 if not is_allowed else 404 if labels is None else 200)
        body = json.dumps({"metadata": {"labels": labels}}, indent=2).encode()
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Pod:
    """One pod of a StatefulSet. Its persistent volumes outlive a restart, but its address does not."""

    def __init__(self, kubelet, stateful_set, ordinal):
        self.kubelet = kubelet
        self.name = f"{stateful_set['metadata']['name']}-{ordinal}"
        self.host = f"{self.name}.{stateful_set['spec']['serviceName']}.{kubelet.domain}"
        self.service = kubelet.find("Service", stateful_set["spec"]["serviceName"])
        self.labels = {
            **stateful_set["spec"]["template"]["metadata"]["labels"],
            "statefulset.kubernetes.io/pod-name": self.name,
        }
        self.spec = stateful_set["spec"]["template"]["spec"]
        (self.container,) = self.spec["containers"]
        self.node = f"worker-{ordinal}"
        self.directory = os.path.join(kubelet.directory, self.name)
        self.log = os.path.join(self.directory, "log")
        self.claims = [claim["metadata"]["name"] for claim in stateful_set["spec"].get("volumeClaimTemplates", [])]
        self.process = self.address = self.network = None

    def start(self):
        """Runs the init containers and starts the main one. Returns false if an init container failed."""
        self.network, self.address = self.kubelet.make_network()
        self.kubelet.publish_names()
        volumes = {name: os.path.join(self.directory, name) for name in self.claims}
        for volume in self.spec["volumes"]:
            path = volumes[volume["name"]] = os.path.join(self.directory, self.network, volume["name"])
            for name, content in self.files(volume).items():
                write(os.path.join(path, name), content)
        for path in volumes.values():
            os.makedirs(path, exist_ok=True)
        for container in self.spec.get("initContainers", []):
            if self.launch(container, volumes).wait(120) != 0:
                return False
        self.process = self.launch(self.container, volumes)
        return True

    def files(self, volume):
        if "configMap" in volume:
            return self.kubelet.find("ConfigMap", volume["configMap"]["name"])["data"]
        if "secret" in volume:
            return self.kubelet.secrets[volume["secret"]["secretName"]]
        if "projected" in volume:
            token, authority = volume["projected"]["sources"]
            return {
                token["serviceAccountToken"]["path"]: self.kubelet.token(self.spec["serviceAccountName"]),
                authority["configMap"]["items"][0]["path"]: read(self.kubelet.api_certificates.authority),
            }
        assert "emptyDir" in volume, volume
        return {}

    def launch(self, container, volumes):
        fields = {"metadata.name": self.name, "spec.nodeName": self.node}
        environment = {
            "PATH": f"{self.kubelet.directory}/bin:/usr/sbin:/usr/bin:/sbin:/bin",
            "KUBERNETES_SERVICE_HOST": GATEWAY,
            "KUBERNETES_SERVICE_PORT": "6443",
        }
        for entry in container["env"]:
            environment[entry["name"]] = entry.get("value") or fields[entry["valueFrom"]["fieldRef"]["fieldPath"]]
        steps = [f"hostname {self.name}"] + [f"mount -t tmpfs none {root}" for root in MOUNT_ROOTS]
        for mount in container["volumeMounts"]:
            path = mount["mountPath"]
            assert path.startswith(MOUNT_ROOTS), path
            options = "bind,ro" if mount.get("readOnly") else "bind"
            steps += [f"mkdir -p {path}", f"mount -o {options} {volumes[mount['name']]} {path}"]
        steps.append(f"exec {shlex.join(container['command'])}")
        with open(self.log, "ab") as log:
            return subprocess.Popen(
                ["ip", "netns", "exec", self.network, "unshare", "--uts", "sh", "-c", " && ".join(steps)],
                env=environment,
                stdout=log,
                stderr=log,
                cwd="/",
            )

    def port(self, name):
        (number,) = [port["containerPort"] for port in self.container["ports"] if port["name"] == name]
        return number

    def probe(self, kind):
        """Returns whether the container's `startupProbe`, `livenessProbe` or `readinessProbe` succeeds."""
        assert self.process.poll() is None, f"{self.name} has exited:\n{read(self.log)[-3000:]}"
        request = self.container[kind]["httpGet"]
        url = f"http://{self.address}:{self.port(request['port'])}{request['path']}"
        try:
            urllib.request.urlopen(url, timeout=self.container[kind]["timeoutSeconds"]).close()
            return True
        except (urllib.error.URLError, OSError):
            return False

    def delete(self, signal_number=signal.SIGTERM):
        """Stops the pod and releases its address. Returns the exit code."""
        self.process.send_signal(signal_number)
        code = self.process.wait(self.spec["terminationGracePeriodSeconds"])
        shell(f"ip link del v{self.network} && ip netns del {self.network}")
        self.address = None
        self.kubelet.publish_names()
        return code


class Kubelet:
    """The pods, DNS names and secrets of one release."""

    def __init__(self, directory, manifests, namespace, secrets, node_labels):
        self.directory, self.manifests, self.secrets = directory, manifests, secrets
        self.domain = f"{namespace}.svc.cluster.local"
        self.networks = 0
        self.hosts = os.path.join(directory, "hosts")
        os.mkdir(os.path.join(directory, "bin"))
        os.symlink(BINARY, os.path.join(directory, "bin", "martlet"))
        write(self.hosts, "")
        shell(f"{SETUP} && mount --bind {self.hosts} /etc/hosts")
        self.pods = [
            Pod(self, each, ordinal)
            for each in manifests
            if each["kind"] == "StatefulSet"
            for ordinal in range(each["spec"]["replicas"])
        ]
        self.api_certificates = Certificates(os.path.join(directory, "api"))
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.api_certificates.make("api", names=f"IP:{GATEWAY}"))
        self.publish_names()
        self.api = http.server.HTTPServer((GATEWAY, 6443), NodeAPI)
        self.api.socket = context.wrap_socket(self.api.socket, server_side=True)
        self.api.node_labels = node_labels
        threading.Thread(target=self.api.serve_forever, daemon=True).start()

    def find(self, kind, name):
        (found,) = [each for each in self.manifests if (each["kind"], each["metadata"]["name"]) == (kind, name)]
        return found

    def token(self, account):
        """Returns a token that can read nodes only if the manifests bind the service account to such a role."""
        for binding in self.manifests:
            if binding["kind"] == "ClusterRoleBinding" and binding["subjects"][0]["name"] == account:
                rules = self.find("ClusterRole", binding["roleRef"]["name"])["rules"]
                if any("nodes" in rule["resources"] and "get" in rule["verbs"] for rule in rules):
                    return TOKEN
        return "unauthorized"

    def make_network(self):
        """Returns the name and the address of a new network namespace. No address is used twice."""
        self.networks += 1
        name, address = f"p{self.networks}", f"10.77.0.{self.networks}"
        shell(
            f"ip netns add {name} && ip link add v{name} type veth peer name eth0 netns {name} "
            f"&& ip link set v{name} master br0 up && ip -n {name} addr add {address}/24 dev eth0 "
            f"&& ip -n {name} link set eth0 up && ip -n {name} link set lo up"
        )
        return name, address

    def publish_names(self):
        """Writes the hosts file. The name of an ordinary service resolves to its pods instead of a virtual address."""
        lines = ["127.0.0.1 localhost", f"{GATEWAY} gateway"]
        for pod in filter(lambda pod: pod.address, self.pods):
            service = pod.service["spec"]
            if (
                service.get("clusterIP") == "None"
                and service.get("publishNotReadyAddresses")
                and matches(service["selector"], pod.labels)
            ):
                lines.append(f"{pod.address} {pod.host} {pod.name}")
            for each in self.manifests:
                if each["kind"] == "Service" and matches(each["spec"]["selector"], pod.labels):
                    lines.append(f"{pod.address} {each['metadata']['name']}.{self.domain}")
        write(self.hosts, "\n".join(lines) + "\n")

    def stop(self):
        self.api.shutdown()
        self.api.server_close()
        for pod in self.pods:
            if pod.process:
                pod.process.kill()
                pod.process.wait()

"""A Kubernetes cluster of one node, with the real control plane, kubelet, containerd, kube-proxy and CoreDNS.

The cluster changes the network and the mounts of the current process, so it must run in the namespaces that `run`
creates. The test process uses the cluster's DNS, and can connect to pods and Services.
"""

import contextlib
import hashlib
import json
import os
import platform
import secrets
import shutil
import subprocess
import tempfile

from support.connect.databases import eventually
from support.security.certificates import Certificates

NODE_ADDRESS, ZONE = "10.99.0.1", "zone-a"
POD_NETWORK, SERVICE_NETWORK = "10.244.0.0/24", "10.96.0.0/16"
VOLUME_COUNT = 40
TIMEOUT = 300
# The kubelet changes these settings for the whole machine, unless they already have these values.
KERNEL_SETTINGS = {
    "vm/overcommit_memory": 1,
    "vm/panic_on_oom": 0,
    "kernel/panic": 10,
    "kernel/panic_on_oops": 1,
    "kernel/keys/root_maxkeys": 1_000_000,
    "kernel/keys/root_maxbytes": 25_000_000,
}


def run(*command, check=True, input=""):
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, input=input)
    if check and done.returncode != 0:
        raise AssertionError(f"{' '.join(command)} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done


def shell(script):
    return run("bash", "-euc", script)


def succeeds(*command):
    return run(*command, check=False).returncode == 0


class SingleNodeCluster(contextlib.ExitStack):
    """Starts the cluster, and sets KUBECONFIG. `close` stops the cluster and removes its files."""

    def start(self, image_archive):
        if os.getppid() != 1:
            raise AssertionError("The cluster must run in namespaces of its own. Start the tests with `run`.")
        self.processes = {}
        # The path is short, because the paths of Unix sockets are limited to 107 bytes.
        self.directory = tempfile.mkdtemp(prefix="k8s-", dir="/tmp")
        self.callback(shutil.rmtree, self.directory)
        self.isolate_from_machine()
        self.start_control_plane()
        self.start_container_runtime(image_archive)
        self.start_node()
        self.create_volumes()
        self.wait_until("a ready node", "kubectl", "wait", "--for=condition=Ready", "node/node", "--timeout=5s")

    def path(self, name):
        return os.path.join(self.directory, name)

    def write(self, name, content):
        """Writes text, or any other value as JSON, and returns the path of the file."""
        os.makedirs(os.path.dirname(self.path(name)), exist_ok=True)
        with open(self.path(name), "w") as file:
            file.write(content if isinstance(content, str) else json.dumps(content))
        return self.path(name)

    def launch(self, program, *arguments, **flags):
        """Starts a component. The underscores in the name of a flag stand for dashes."""
        arguments += tuple(f"--{name.replace('_', '-')}={value}" for name, value in flags.items())
        with open(self.path(f"{program}.log"), "w") as log:
            process = subprocess.Popen([program, *arguments], stdout=log, stderr=log, cwd=self.directory)
        self.processes[program] = self.enter_context(process)
        self.callback(process.kill)

    def wait_until(self, what, *command):
        """Repeats a command until it succeeds. Fails early if a component of the cluster has exited."""

        def has_succeeded():
            for program, process in self.processes.items():
                if process.poll() is not None:
                    raise AssertionError(f"{program} has exited:\n{run('tail', self.path(f'{program}.log')).stdout}")
            # The pause keeps the repeated command from slowing down the components that it waits for.
            return succeeds("sleep", "1") and succeeds(*command)

        eventually(has_succeeded, what, TIMEOUT)

    def isolate_from_machine(self):
        for directory in "/run", "/var/log", "/var/lib/kubelet", "/var/lib/cni":
            shell(f"mkdir -p {directory} && mount -t tmpfs none {directory}")
        for name, value in KERNEL_SETTINGS.items():
            if os.path.exists(f"/proc/sys/{name}"):
                run("mount", "--bind", self.write(f"kernel/{name}", f"{value}\n"), f"/proc/sys/{name}")
        resolver = self.write("resolv.conf", f"nameserver {NODE_ADDRESS}\n")
        shell(f"""
            mkdir -p "$(dirname "$(readlink -m /etc/resolv.conf)")"
            [ -e /etc/resolv.conf ] || touch /etc/resolv.conf
            mount --bind {resolver} /etc/resolv.conf
            mount --make-rshared /
            ip link set lo up
            ip link add node0 type veth peer name node1
            ip address add {NODE_ADDRESS}/24 dev node0
            ip link set node0 up
            ip link set node1 up
            ip route add default dev node0
            echo 1 > /proc/sys/net/ipv4/ip_forward""")

    def start_control_plane(self):
        certificates, token = Certificates(self.path("certificates")), secrets.token_hex(16)
        certificates.make("api", names=f"IP:{NODE_ADDRESS},IP:10.96.0.1,DNS:kubernetes.default.svc")
        key = certificates.path("api.key")
        server = {"server": f"https://{NODE_ADDRESS}:6443", "certificate-authority": certificates.authority}
        self.kubeconfig = os.environ["KUBECONFIG"] = self.write(
            "kubeconfig",
            {
                "apiVersion": "v1",
                "kind": "Config",
                "clusters": [{"name": "test", "cluster": server}],
                "users": [{"name": "admin", "user": {"token": token}}],
                "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
                "current-context": "test",
            },
        )
        os.environ["KUBECACHEDIR"] = self.path("cache")
        self.launch("etcd", "--unsafe-no-fsync", data_dir="etcd")
        self.launch(
            "kube-apiserver",
            etcd_servers="http://127.0.0.1:2379",
            advertise_address=NODE_ADDRESS,
            tls_cert_file=certificates.path("api.crt"),
            tls_private_key_file=key,
            token_auth_file=self.write("tokens.csv", f"{token},admin,admin,system:masters\n"),
            authorization_mode="RBAC",
            service_cluster_ip_range=SERVICE_NETWORK,
            service_account_key_file=certificates.path("api.crt"),
            service_account_signing_key_file=key,
            service_account_issuer="https://kubernetes.default.svc",
            kubelet_preferred_address_types="InternalIP",
            watch_cache="false",
            enable_priority_and_fairness="false",
        )
        self.wait_until("the API server", "kubectl", "get", "--raw", "/readyz")
        self.launch(
            "kube-controller-manager",
            kubeconfig=self.kubeconfig,
            leader_elect="false",
            service_account_private_key_file=key,
            root_ca_file=certificates.authority,
            # A busy machine can delay the kubelet's heartbeats.
            node_monitor_grace_period="10m",
            flex_volume_plugin_dir=self.path("plugins"),
        )
        # The scheduler can miss that a pod's claim was bound. By default, it then retries only after five minutes.
        self.launch(
            "kube-scheduler",
            kubeconfig=self.kubeconfig,
            leader_elect="false",
            pod_max_in_unschedulable_pods_duration="10s",
        )

    def start_container_runtime(self, image_archive):
        addresses = {"type": "host-local", "subnet": POD_NETWORK, "routes": [{"dst": "0.0.0.0/0"}]}
        bridge = {"type": "bridge", "bridge": "cni0", "isGateway": True, "hairpinMode": True, "ipam": addresses}
        self.write("cni/pods.conflist", {"cniVersion": "1.0.0", "name": "pods", "plugins": [bridge]})
        config = f"""
            version = 2
            root = "{self.path("containerd")}"
            [plugins."io.containerd.grpc.v1.cri"]
            sandbox_image = "docker.io/library/pause:1"
            restrict_oom_score_adj = true
            disable_hugetlb_controller = true
            disable_apparmor = true
            cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{self.path("cni")}"}}"""
        self.launch("containerd", config=self.write("containerd.toml", config))
        self.wait_until("containerd", "ctr", "version")
        # Removing a container also removes its cgroup, which would outlive the namespaces.
        self.callback(shell, "ctr -n k8s.io tasks list -q | xargs -r ctr -n k8s.io tasks delete --force || true")
        for archive in self.build_pause_image(), image_archive:
            run("ctr", "-n", "k8s.io", "images", "import", archive)

    def build_pause_image(self):
        """Returns the archive of the image that holds a pod's namespaces. Building the image avoids a registry."""
        source = self.write("pause/pause.c", "int pause(void); int main(void) { for (;;) pause(); }")
        directory = os.path.dirname(source)
        shell(f"cd {directory} && gcc -static -o pause pause.c && tar -cf layer.tar pause")
        with open(self.path("pause/layer.tar"), "rb") as layer:
            layers = {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer.read()).hexdigest()}"]}
        architecture = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
        self.write(
            "pause/config.json",
            {"architecture": architecture, "os": "linux", "config": {"Entrypoint": ["/pause"]}, "rootfs": layers},
        )
        self.write("pause/manifest.json", [{"Config": "config.json", "RepoTags": ["pause:1"], "Layers": ["layer.tar"]}])
        shell(f"cd {directory} && tar -cf image.tar config.json manifest.json layer.tar")
        return self.path("pause/image.tar")

    def start_node(self):
        config = {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
            "clusterDNS": [NODE_ADDRESS],
            "clusterDomain": "cluster.local",
            "resolvConf": "",
            "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"},
            # The kubelet shares the machine with other programs, so it must not manage the machine's resources.
            "cgroupsPerQOS": False,
            "enforceNodeAllocatable": [],
            "failSwapOn": False,
            "oomScoreAdj": 0,
            "maxOpenFiles": 0,
            "imageGCHighThresholdPercent": 100,
            "evictionHard": {"memory.available": "1Mi"},
        }
        node = {"kubeconfig": self.kubeconfig, "hostname_override": "node"}
        self.launch(
            "kubelet",
            **node,
            config=self.write("kubelet.json", config),
            node_ip=NODE_ADDRESS,
            node_labels=f"topology.kubernetes.io/zone={ZONE}",
            volume_plugin_dir=self.path("plugins"),
        )
        self.launch("kube-proxy", **node, cluster_cidr=POD_NETWORK, conntrack_max_per_core=0, oom_score_adj=0)
        # The TTL and the cache time are kubeadm's, so a restarted pod's old address stays in the cache for 30 seconds.
        corefile = f""".:53 {{
            bind {NODE_ADDRESS}
            kubernetes cluster.local in-addr.arpa {{
                kubeconfig {self.kubeconfig} test
                ttl 30
            }}
            cache 30
        }}"""
        self.launch("coredns", "-conf", self.write("Corefile", corefile))

    def create_volumes(self):
        """Creates local volumes in a default storage class. The kubelet applies `fsGroup` to them, as to cloud disks."""
        items = [
            {
                "apiVersion": "storage.k8s.io/v1",
                "kind": "StorageClass",
                "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
                "provisioner": "kubernetes.io/no-provisioner",
                "allowVolumeExpansion": True,
            }
        ]
        any_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        for name in (f"volume-{number}" for number in range(VOLUME_COUNT)):
            os.mkdir(self.path(name))
            specification = {
                "storageClassName": "local",
                "capacity": {"storage": "100Gi"},
                "accessModes": ["ReadWriteOnce"],
                "local": {"path": self.path(name)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [any_node]}},
            }
            items.append(
                {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name}, "spec": specification}
            )
        run("kubectl", "create", "-f", "-", input=json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))

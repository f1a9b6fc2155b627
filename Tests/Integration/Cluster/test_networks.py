"""Nodes in real networks: host names, hosts files, address families, CPU limits, connection floods and large batches."""

import contextlib
import functools
import glob
import os
import re
import socket
import subprocess
import sys
import time
import unittest

from confluent_kafka import Producer

from support.clients.raw_client import frame
from support.cluster import Cluster, many_descriptors, run

UNSHARE = ["unshare", "--map-root-user", "--net", "--mount", "--uts"]
BRIDGE = (
    "mount -t tmpfs none /run && ip link set lo up && ip link add br0 type bridge && ip link set br0 up "
    "&& ip addr add 10.78.0.100/24 dev br0 && ip addr add fd78::100/64 dev br0 nodad"
)
TIMEOUT = 120


def shell(command):
    subprocess.run(command, shell=True, check=True, timeout=60)


@functools.cache
def missing_namespaces():
    """Returns the reason why this machine cannot create the namespaces, or None if it can."""
    probe = subprocess.run(
        [*UNSHARE, "sh", "-c", f"{BRIDGE} && ip netns add n && ip link add v type veth peer name w netns n"],
        capture_output=True,
        text=True,
        timeout=60,
    )
    return probe.stderr.strip() if probe.returncode else None


def in_namespaces(test):
    """Runs a test in a child process that has network, mount and UTS namespaces of its own."""

    @functools.wraps(test)
    def wrapper(self):
        if os.environ.get("MARTLET_TEST_ISOLATED"):
            shell(BRIDGE)
            return test(self)
        if missing_namespaces():
            self.skipTest(f"This test needs root (or user namespaces), iproute2 and IPv6: {missing_namespaces()}")
        child = subprocess.run(
            [*UNSHARE, sys.executable, os.path.abspath(__file__), f"{type(self).__name__}.{test.__name__}"],
            env={**os.environ, "MARTLET_TEST_ISOLATED": "1"},
            capture_output=True,
            text=True,
        )
        self.assertEqual(child.returncode, 0, child.stdout + child.stderr)

    return wrapper


def write(path, text):
    """Writes a file in place, so that its bind mounts show the new content."""
    with open(path, "w") as file:
        file.write(text)


class ClusterTest(unittest.TestCase):
    def create(self, nodes, **properties):
        self.cluster = Cluster(nodes, **properties)
        self.addCleanup(self.cluster.stop)
        self.bootstrap = self.cluster.bootstrap
        return self.cluster.nodes

    def wait_for(self, condition):
        deadline = time.monotonic() + TIMEOUT
        while not (result := condition()):
            if time.monotonic() > deadline:
                self.fail("".join(f"\n--- node {n}\n{node.tail()}" for n, node in self.cluster.nodes.items()))
            time.sleep(0.1)
        return result

    def tool(self, name, *arguments, **options):
        return run(name, "--bootstrap-server", self.bootstrap, *arguments, timeout=TIMEOUT, **options)

    def wait_for_isr(self, size, topic="t"):
        def sizes():
            described = self.tool("topics", "--describe", "--topic", topic, check=False).stdout
            return {len(isr.split(",")) for isr in re.findall(r"Isr: ([\d,]+)", described)}

        self.wait_for(lambda: sizes() == {size})


class Addresses(ClusterTest):
    # The addresses of each pod. Pod 2 has no IPv4 address.
    PODS = {1: ["10.78.0.1", "fd78::1"], 2: ["fd78::2"], 3: ["10.78.0.3", "fd78::3"]}

    @staticmethod
    def name(number):
        return f"kafka-{number}.brokers.test"

    def hosts_file(self, owner):
        return os.path.join(self.cluster.directory, f"hosts-{owner}")

    def create_pods(self):
        for pod, addresses in self.PODS.items():
            shell(
                f"ip netns add p{pod} && ip link add v{pod} type veth peer name eth0 netns p{pod} "
                f"&& ip link set v{pod} master br0 up && ip -n p{pod} link set eth0 up && ip -n p{pod} link set lo up"
            )
            for address in addresses:
                suffix = "/64 dev eth0 nodad" if ":" in address else "/24 dev eth0"
                shell(f"ip -n p{pod} addr add {address}{suffix}")

    def publish(self, pods, owners=(1, 2, 3, "client")):
        """Writes the hosts files of `owners`. A short host name resolves only on its own node."""
        for owner in owners:
            write(
                self.hosts_file(owner),
                "127.0.0.1 localhost\n"
                + "".join(
                    f"{address} {self.name(number)}{f' kafka-{number}' if number == owner else ''}\n"
                    for number, pod in pods.items()
                    for address in self.PODS[pod]
                ),
            )

    def start_in(self, node, pod):
        setup = f'hostname kafka-{node.number} && mount --bind {self.hosts_file(node.number)} /etc/hosts && exec "$@"'
        node.prefix = ["ip", "netns", "exec", f"p{pod}", "unshare", "--uts", "sh", "-c", setup, "sh"]
        node.start()

    def produce(self, prefix):
        values = [f"{prefix}-{index}" for index in range(30)]
        self.tool(
            "console-producer",
            "--topic",
            "t",
            "--property",
            "parse.key=true",
            input="".join(f"{value}\t{value}\n" for value in values),
        )
        return values

    @in_namespaces
    def test_a_kubernetes_style_cluster_forms_and_recovers_when_nodes_swap_ip_addresses(self):
        nodes = self.create(3, controller_quorum_voters=",".join(f"{n}@{self.name(n)}:9093" for n in (1, 2, 3)))
        for number, host in {1: "", 2: "0.0.0.0", 3: "[::]"}.items():
            nodes[number].write_config(listeners=f"PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093")
        # Nodes 1 and 3 advertise their canonical host names.
        nodes[2].write_config(advertised_listeners=f"PLAINTEXT://{self.name(2)}:9092")
        self.create_pods()
        self.cluster.format()
        for number, node in nodes.items():
            self.publish({number: number}, [number])
            self.start_in(node, number)
        # The names of the peers resolve only after the nodes have started.
        for number in nodes:
            self.wait_for(lambda: self.accepts(self.PODS[number][-1], 9093))
        self.publish({1: 1, 2: 2, 3: 3})
        shell(f"mount --bind {self.hosts_file('client')} /etc/hosts")
        self.bootstrap = f"{self.name(1)}:9092"
        for node in nodes.values():
            self.wait_for(lambda: "Kafka Server started" in node.tail(1000))
        self.wait_for(
            lambda: self.tool("topics", "--create", "--topic", "t", "--partitions", "6", check=False).returncode == 0
        )
        self.wait_for_isr(3)
        endpoints = self.tool("broker-api-versions").stdout
        for number in nodes:
            self.assertIn(f"{self.name(number)}:9092", endpoints)
        values = self.produce("before")
        # After the swap, the follower of this topic resolves its leader's name to its own address.
        self.tool("topics", "--create", "--topic", "pair", "--replica-assignment", "2:3,3:2")
        self.wait_for_isr(2, "pair")

        for number in (2, 3):
            nodes[number].kill()
        self.start_in(nodes[2], 3)
        self.start_in(nodes[3], 2)
        self.wait_for(lambda: any("wrongPeer" in node.tail(1000) for node in nodes.values()))
        self.publish({1: 1, 2: 3, 3: 2})
        for number in (2, 3):
            self.wait_for(lambda: nodes[number].tail(10_000).count("Kafka Server started") == 2)
        self.wait_for_isr(3)
        self.wait_for_isr(2, "pair")
        values += self.produce("after")
        consumed = self.tool("console-consumer", "--topic", "t", "--from-beginning", "--max-messages", str(len(values)))
        self.assertCountEqual(consumed.stdout.split(), values)
        self.wait_for_isr(3)

    @staticmethod
    def accepts(address, port):
        with contextlib.suppress(OSError), socket.create_connection((address, port), timeout=5):
            return True
        return False

    @in_namespaces
    def test_a_node_starts_in_a_small_container_without_ipv6_and_with_port_zero(self):
        node = self.create(
            1,
            listeners="PLAINTEXT://[::]:0,CONTROLLER://0.0.0.0:9093",
            advertised_listeners="PLAINTEXT://127.0.0.1:0",
            controller_quorum_voters="1@127.0.0.1:9093",
        )[1]
        node.write_config(http_listener=f"[::]:{self.cluster.http_port(1)}")
        write("/proc/sys/net/ipv6/conf/all/disable_ipv6", "1")
        online = os.path.join(self.cluster.directory, "online")
        write(online, "0-127\n")
        shell(f"mount --bind {online} /sys/devices/system/cpu/online")
        node.prefix = ["taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))]
        self.cluster.start(TIMEOUT)

        port = self.wait_for(lambda: re.search(r"portAssigned.*port=(\d+)", node.tail(1000))).group(1)
        self.bootstrap = f"127.0.0.1:{port}"
        self.wait_for(lambda: f"{self.bootstrap} (id: 1" in self.tool("broker-api-versions").stdout)
        names = subprocess.run(
            ["cat", *glob.glob(f"/proc/{node.process.pid}/task/*/comm")], capture_output=True, text=True
        ).stdout
        self.assertEqual(names.count("data-"), 2, names)


class Limits(ClusterTest):
    def follower_rejoins_during_a_flood(self, reason, descriptors, **properties):
        nodes = self.create(3, **properties)
        nodes[1].prefix = ["prlimit", f"--nofile={descriptors}"]
        self.cluster.start(TIMEOUT)
        self.bootstrap = f"127.0.0.1:{nodes[2].port}"
        self.tool(
            "topics", "--create", "--topic", "t", "--replica-assignment", "1:3,1:3", "--config", "min.insync.replicas=1"
        )
        self.wait_for_isr(2)
        nodes[3].kill()
        self.wait_for_isr(1)

        def isr_is_complete():
            return (
                re.search(r"underreplicatedpartitions\S* 0\b", nodes[1].metrics())
                and "Server started" in nodes[3].tail()
            )

        def rejections():
            with contextlib.suppress(OSError):
                return re.search(rf'martlet_connections_refused_total\S*"{reason}"\S* [1-9]', nodes[1].metrics())

        with many_descriptors(), contextlib.ExitStack() as flood:

            def connect(count):
                for _ in range(count):
                    flood.enter_context(socket.create_connection(("127.0.0.1", nodes[1].port), timeout=30))

            connect(descriptors + 100)
            self.wait_for(rejections)
            write(nodes[3].log, "")
            nodes[3].start()

            def has_rejoined():
                connect(2)
                with contextlib.suppress(OSError):
                    return isr_is_complete()

            self.wait_for(has_rejoined)
            # The limit still applies to clients.
            connect(20)
            with socket.create_connection(("127.0.0.1", nodes[1].port), timeout=30) as client:
                with contextlib.suppress(ConnectionError):
                    client.sendall(frame("ApiVersions", 0, client_id=None))
                    self.assertEqual(client.recv(1), b"")

    def test_a_follower_reconnects_while_clients_exhaust_max_connections(self):
        # All clients have the same address, so they reach the limit for one address first.
        self.follower_rejoins_during_a_flood("connection_limit_per_ip", 1000, max_connections=50)

    def test_a_follower_reconnects_while_clients_exhaust_the_file_descriptors(self):
        self.follower_rejoins_during_a_flood("file_descriptors", 500)

    def test_a_batch_of_130_mib_is_replicated(self):
        limit = 200 << 20
        self.create(2, socket_request_max_bytes=limit, message_max_bytes=limit, min_insync_replicas=2)
        self.cluster.start(TIMEOUT)
        self.cluster.create_topic("t", 1, 2)
        producer = Producer(
            {
                "bootstrap.servers": self.bootstrap,
                "message.max.bytes": limit,
                "acks": "all",
                "enable.idempotence": True,
                "log_level": 0,
            }
        )
        errors = []
        for value in (bytes(130 << 20), b"small"):
            producer.produce("t", value, on_delivery=lambda error, _: errors.append(error))
        producer.flush(TIMEOUT)
        self.assertEqual(errors, [None, None])


if __name__ == "__main__":
    unittest.main()

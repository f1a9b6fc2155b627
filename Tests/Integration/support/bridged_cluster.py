"""A cluster whose nodes have network namespaces of their own, so that the links between them can be cut.

The process that creates the cluster must have been started with the `ISOLATED` prefix. The bridge and the namespaces
then exist only inside that process's namespaces, and disappear with it.
"""

import functools
import os
import subprocess
import sys

from support.cluster import Cluster

ISOLATED = ["unshare", "--map-root-user", "--net", "--mount"]
# No interface has this hardware address, so frames that are sent to it are dropped without a reset.
UNUSED_ADDRESS = "02:00:00:00:00:99"
SETUP = (
    "mount -t tmpfs none /run && ip link set lo up && ip link add br0 type bridge "
    "&& ip addr add 10.77.0.100/24 dev br0 && ip link set br0 up"
)


def shell(command):
    subprocess.run(command, shell=True, check=True, timeout=60)


@functools.cache
def missing_prerequisite():
    """Returns the reason why this machine cannot run such a cluster, or None if it can."""
    try:
        probe = subprocess.run(
            [*ISOLATED, "sh", "-c", f"{SETUP} && ip netns add n && ip link add v type veth peer name w netns n"],
            capture_output=True,
            text=True,
            timeout=60,
        )
    except FileNotFoundError:
        return "unshare is not installed"
    return f"network namespaces are not available: {probe.stderr.strip()}" if probe.returncode else None


def isolated(test):
    """Runs a test in a child process with the `ISOLATED` prefix. The test's module must run `unittest.main`."""

    @functools.wraps(test)
    def wrapper(self):
        if os.environ.get("MARTLET_TEST_ISOLATED"):
            return test(self)
        if missing_prerequisite():
            self.skipTest(missing_prerequisite())
        child = subprocess.run(
            [
                *ISOLATED,
                sys.executable,
                sys.modules[test.__module__].__file__,
                f"{type(self).__name__}.{test.__name__}",
            ],
            env={**os.environ, "MARTLET_TEST_ISOLATED": "1"},
            capture_output=True,
            text=True,
        )
        self.assertEqual(child.returncode, 0, child.stdout + child.stderr)

    return wrapper


class BridgedCluster(Cluster):
    """Three combined nodes on a bridge. Clients run in the creating process's namespace and reach every node."""

    def __init__(self, **properties):
        super().__init__(3, **properties)
        shell(SETUP)
        for number, node in self.nodes.items():
            name = f"n{number}"
            shell(
                f"ip netns add {name} && ip link add v{number} type veth peer name eth0 netns {name} "
                f"&& ip link set v{number} master br0 up && ip -n {name} addr add {self.host(number)}/24 dev eth0 "
                f"&& ip -n {name} link set eth0 up && ip -n {name} link set lo up"
            )
            node.prefix = ["ip", "netns", "exec", name]

    def host(self, number):
        return f"10.77.0.{number}"

    def cut_off(self, number):
        """Drops all packets between one node and the other nodes, in both directions."""
        shell(
            " && ".join(
                f"ip -n n{source} neigh replace {self.host(target)} lladdr {UNUSED_ADDRESS} dev eth0"
                for source, target in self.links(number)
            )
        )

    def reconnect(self, number):
        """Reverts `cut_off`."""
        shell(
            " && ".join(
                f"ip -n n{source} neigh del {self.host(target)} dev eth0" for source, target in self.links(number)
            )
        )

    def block_broker_port(self, target, sources, only_new_connections=False):
        """Drops the packets from the nodes `sources` to the broker port of `target`. All other traffic passes."""
        # Byte 33 of a packet holds the TCP flags, and only the first packet of a connection has SYN without ACK.
        flags = "match u8 0x02 0x12 at 33" if only_new_connections else ""
        for source in sources:
            tc = f"tc -n n{source}"
            shell(
                f"({tc} qdisc show dev eth0 | grep -q htb || ({tc} qdisc add dev eth0 root handle 1: htb "
                f"&& {tc} class add dev eth0 parent 1: classid 1:4 htb rate 1mbit "
                f"&& {tc} qdisc add dev eth0 parent 1:4 pfifo limit 0)) "
                f"&& {tc} filter add dev eth0 parent 1: protocol ip u32 match ip dst {self.host(target)} "
                f"match ip dport {self.port(target)} 0xffff {flags} flowid 1:4"
            )

    def unblock(self, sources):
        """Reverts `block_broker_port`."""
        for source in sources:
            shell(f"tc -n n{source} qdisc del dev eth0 root")

    def links(self, number):
        return [link for other in self.nodes if other != number for link in ((number, other), (other, number))]

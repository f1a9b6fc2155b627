"""A cluster whose nodes have network namespaces of their own, so that the links between them can be cut.

The process that creates the cluster must have been started with the `ISOLATED` prefix. The bridge and the namespaces
then exist only inside that process's namespaces, and disappear with it.
"""

import functools
import subprocess

from cluster import Cluster

ISOLATED = ["unshare", "--map-root-user", "--net", "--mount"]
# No interface has this hardware address, so frames that are sent to it are dropped without a reset.
UNUSED_ADDRESS = "02:00:00:00:00:99"
SETUP = ("mount -t tmpfs none /run && ip link set lo up && ip link add br0 type bridge "
         "&& ip addr add 10.77.0.100/24 dev br0 && ip link set br0 up")


def shell(command):
    subprocess.run(command, shell=True, check=True, timeout=60)


@functools.cache
def missing_prerequisite():
    """Returns the reason why this machine cannot run such a cluster, or None if it can."""
    try:
        probe = subprocess.run(
            [*ISOLATED, "sh", "-c", f"{SETUP} && ip netns add n && ip link add v type veth peer name w netns n"],
            capture_output=True, text=True, timeout=60)
    except FileNotFoundError:
        return "unshare is not installed"
    return f"network namespaces are not available: {probe.stderr.strip()}" if probe.returncode else None


class BridgedCluster(Cluster):
    """Three combined nodes on a bridge. Clients run in the creating process's namespace and reach every node."""

    def __init__(self, **properties):
        super().__init__(3, **properties)
        shell(SETUP)
        for number, node in self.nodes.items():
            name = f"n{number}"
            shell(f"ip netns add {name} && ip link add v{number} type veth peer name eth0 netns {name} "
                  f"&& ip link set v{number} master br0 up && ip -n {name} addr add {self.host(number)}/24 dev eth0 "
                  f"&& ip -n {name} link set eth0 up && ip -n {name} link set lo up")
            node.prefix = ["ip", "netns", "exec", name]

    def host(self, number):
        return f"10.77.0.{number}"

    def cut_off(self, number):
        """Drops all packets between one node and the other nodes, in both directions."""
        shell(" && ".join(
            f"ip -n n{source} neigh replace {self.host(target)} lladdr {UNUSED_ADDRESS} dev eth0"
            for source, target in self.links(number)))

    def reconnect(self, number):
        """Reverts `cut_off`."""
        shell(" && ".join(
            f"ip -n n{source} neigh del {self.host(target)} dev eth0" for source, target in self.links(number)))

    def links(self, number):
        return [link for other in self.nodes if other != number for link in ((number, other), (other, number))]

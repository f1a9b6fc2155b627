"""The faults of the game day. Each function breaks the site, and returns a description of what it has chosen."""

import dataclasses
import errno
import glob
import os
import re
import resource
import shutil
import socket
import subprocess

from support import ROOT
from support.game_day.clients import TOPIC
from support.remedies import preloaded
from support.security.logins import TokenIssuer


@dataclasses.dataclass(frozen=True)
class Fault:
    inject: object
    # The number of entries that the fault has in the list from which a seed draws.
    weight: int = 1
    # The authentication of the clients, and the number of nodes, if the fault needs a particular choice.
    security: str | None = None
    nodes: int | None = None
    # True for a fault on the clients' network path. No node can observe that path, so the operator must share it.
    is_on_path: bool = False


FAULTS = {}


def fault(**properties):
    def register(inject):
        FAULTS[inject.__name__] = Fault(inject, **properties)
        return inject

    return register


def some_nodes(site, random):
    """Returns one node or all nodes."""
    return random.choice([site.nodes, [random.choice(site.nodes)]])


def on(nodes):
    return "on node " + ", ".join(str(node.number) for node in nodes)


# Settings

HARMFUL_BROKER_SETTINGS = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "connections.max.idle.ms=101",
    "group.coordinator.rebalance.protocols=classic",
    "group.initial.rebalance.delay.ms=600000",
    "group.max.session.timeout.ms=6000",
    "group.min.session.timeout.ms=600000",
    "log.message.timestamp.before.max.ms=0",
    "max.connections=3",
    "max.connections.per.ip=4",
    "message.max.bytes=1000",
    "queued.max.request.bytes=1000",
    "replica.fetch.max.bytes=1",
    "replica.lag.time.max.ms=600",
    "socket.request.max.bytes=1500",
    "transaction.max.timeout.ms=1000",
]
HARMFUL_DYNAMIC_SETTINGS = [
    (["--topic", TOPIC], "cleanup.policy=compact"),
    (["--topic", TOPIC], "max.message.bytes=1000"),
    (["--topic", TOPIC], "message.timestamp.before.max.ms=0"),
    (["--topic", TOPIC], "min.insync.replicas=5"),
    (["--topic", "__consumer_offsets"], "max.message.bytes=50"),
    (["--topic", "__transaction_state"], "max.message.bytes=50"),
    (["--broker-defaults"], "max.connection.creation.rate=1"),
    (["--broker-defaults"], "max.connections=5"),
    (["--broker-defaults"], "max.connections.per.ip=3"),
    (["--client-defaults"], "consumer_byte_rate=1"),
    (["--client-defaults"], "producer_byte_rate=1"),
    (["--client-defaults"], "request_percentage=0.0001"),
    (["--ip-defaults"], "connection_creation_rate=0"),
]


def extreme_setting(random, heading):
    """Returns a numeric setting of a section of the configuration reference, with its lowest or a very high value."""
    with open(os.path.join(ROOT, "docs/configuration.md")) as file:
        section = file.read().partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    rows = re.findall(r"(?m)^\| `([\w.]+)` \| (?:int|long) \|[^|]*\|([^|]*)\|(.*)$", section)
    name, allowed, _ = random.choice([row for row in rows if "no effect" not in row[2] and row[0] != "node.id"])
    lowest = re.search(r"\d+", allowed)
    # Only times get a high value. A huge number of threads or partitions would exhaust the machine of all rounds.
    is_high = name.endswith(".ms") and random.random() < 0.5
    return f"{name}={2**31 - 1 if is_high else max(int(lowest[0]), 1) if lowest else 1}"


def restart_with(site, nodes, setting):
    for node in nodes:
        node.write_config(**dict([setting.split("=")]))
    site.has_differing_settings = len(nodes) < len(site.nodes)
    site.restart(nodes)
    return f"{setting} {on(nodes)}"


@fault(weight=6)
def extreme_broker_setting(site, random):
    return restart_with(site, some_nodes(site, random), extreme_setting(random, "Brokers and controllers"))


@fault(weight=2)
def extreme_topic_setting(site, random):
    setting = extreme_setting(random, "Topics")
    return setting + ("" if site.alter_config(["--topic", TOPIC], setting) else " (rejected)")


@fault(weight=7)
def harmful_broker_setting(site, random):
    return restart_with(site, some_nodes(site, random), random.choice(HARMFUL_BROKER_SETTINGS))


@fault(weight=6)
def harmful_dynamic_setting(site, random):
    entity, setting = random.choice(HARMFUL_DYNAMIC_SETTINGS)
    return f"{setting} of {entity[-1]}" + ("" if site.alter_config(entity, setting) else " (rejected)")


@fault(security="password")
def changed_password(site, random):
    nodes = some_nodes(site, random)
    site.set_password(nodes, "rotated")
    site.restart(nodes)
    return on(nodes)


# Files


@fault(weight=3)
def damaged_file(site, random):
    node = random.choice(site.nodes)
    pattern = random.choice([f"{TOPIC}-0/*.log", f"{TOPIC}-1", "__consumer_offsets-0/*.log", "meta.properties"])
    is_deleted, is_stopped = "." not in pattern or random.random() < 0.5, random.random() < 0.5

    def damage(node):
        for path in glob.glob(os.path.join(node.properties["log.dirs"], pattern)):
            if is_deleted:
                shutil.rmtree(path) if os.path.isdir(path) else os.remove(path)
            else:
                with open(path, "r+b") as file:
                    file.write(random.randbytes(200))

    site.has_lost_records = len(site.nodes) == 1 and pattern != "meta.properties"
    site.restart([node], damage) if is_stopped else damage(node)
    return f"{pattern} {'deleted' if is_deleted else 'overwritten'} {on([node])}{', stopped' if is_stopped else ''}"


@fault(security="tls")
def certificate_of_another_authority(site, random):
    nodes = some_nodes(site, random)
    site.configure_clients_listener(nodes, {"ssl.keystore.location": site.other_authority.make("node")})
    site.restart(nodes)
    return on(nodes)


@fault(security="tls")
def truststore_of_another_authority(site, random):
    nodes = some_nodes(site, random)
    site.configure_clients_listener(nodes, {"ssl.truststore.location": site.other_authority.authority})
    site.restart(nodes)
    return on(nodes)


@fault(security="tls")
def certificate_for_another_host(site, random):
    nodes = some_nodes(site, random)
    path = site.certificates.make("elsewhere", names="DNS:elsewhere.example")
    site.configure_clients_listener(nodes, {"ssl.keystore.location": path})
    site.restart(nodes)
    return on(nodes)


# Ports


@fault(is_on_path=True)
def closed_client_port(site, random):
    node = random.choice(site.nodes)
    site.proxies[node.number].stop()
    return on([node])


@fault()
def occupied_port(site, random):
    node = random.choice(site.nodes)
    address = "127.0.0.1", site.bound_port(node, "CLIENTS")
    site.restart([node], lambda _: site.stack.enter_context(socket.create_server(address)))
    return on([node])


def control_calls(site, nodes, control, value, is_set_at_start=False):
    """Restarts the nodes with slow_calls.c, and then sets one of the controls of that library."""
    for node in nodes:
        site.variables[node.number] |= preloaded(site.cluster, "slow_calls", MARTLET_SLOW_CALLS=node.directory)

    def set_control(node):
        with open(os.path.join(node.directory, control), "w") as file:
            file.write(str(value))

    site.restart(nodes, set_control if is_set_at_start else lambda _: None)
    for node in nodes:
        set_control(node)
    return f"{control} {value} {on(nodes)}"


@fault(weight=6, nodes=3)
def firewall_between_nodes(site, random):
    target = random.choice(site.nodes)
    port = random.choice([target.port, site.cluster.controller_port(target.number)])
    # A firewall affects only new connections. If it starts after the node, the node's open connections keep working.
    is_early = random.random() < 0.5
    detail = control_calls(site, some_nodes(site, random), "firewall", port, is_set_at_start=is_early)
    return detail + ("" if is_early else ", with open connections")


# Clocks


@fault(weight=3)
def shifted_clock(site, random):
    nodes, hours = some_nodes(site, random), random.choice([-2, 2, -24 * 400, 24 * 400])
    for node in nodes:
        site.variables[node.number] |= preloaded(site.cluster, "shifted_clock", MARTLET_CLOCK_SHIFT=hours * 3_600)
    site.restart(nodes)
    return f"by {hours} h {on(nodes)}"


# Limits


@fault(weight=2)
def few_file_descriptors(site, random):
    nodes, spare = some_nodes(site, random), random.choice([0, 5, 20])
    for node in nodes:
        limit = len(os.listdir(f"/proc/{node.process.pid}/fd")) + spare
        resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (limit, limit))
    return f"{spare} spare {on(nodes)}"


@fault(weight=2)
def full_disk(site, random):
    """Moves the data to a small file system, and fills that file system. Mounting needs root."""
    nodes = some_nodes(site, random)

    def move(node):
        data = node.properties["log.dirs"]
        os.rename(data, data + ".old")
        os.mkdir(data)
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256m", "tmpfs", data], check=True)
        site.stack.callback(subprocess.run, ["umount", "-l", data], check=True)
        subprocess.run(["cp", "-a", f"{data}.old/.", data], check=True)

    site.restart(nodes, move)
    for node in nodes:
        data = node.properties["log.dirs"]
        # The node keeps allocating space, so the ballast grows in steps until little space is left.
        with open(os.path.join(data, "ballast"), "wb") as file:
            while (excess := shutil.disk_usage(data).free - 65_536) > 0:
                try:
                    os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, min(excess, 1 << 20))
                except OSError as error:
                    if error.errno != errno.ENOSPC:
                        raise
                    break
    return on(nodes)


# Dependencies


@fault(security="oauth")
def missing_signing_keys(site, random):
    os.remove(site.issuer.keys)
    nodes = some_nodes(site, random)
    site.restart(nodes)
    return on(nodes)


@fault(security="oauth")
def replaced_signing_keys(site, random):
    TokenIssuer(site.cluster.directory, key_id="two")
    nodes = some_nodes(site, random)
    site.restart(nodes)
    return on(nodes)


@fault(weight=2)
def slow_disk(site, random):
    return control_calls(site, some_nodes(site, random), "sync", random.choice([300, 600_000]))


@fault(weight=3, nodes=3)
def lost_nodes(site, random):
    nodes, action = random.sample(site.nodes, random.choice([1, 1, 2])), random.choice(["kill", "pause"])
    for node in nodes:
        getattr(node, action)()
    return f"{action} {on(nodes)}"


@fault(weight=2)
def nothing(site, random):
    return ""

"""A temporary cluster, which `martlet up --fixture` runs."""

from __future__ import annotations

import collections
import dataclasses
import json
import os
import selectors
import shutil
import socket
import subprocess
import tempfile
import time
from typing import Callable, ClassVar, TypeVar

from . import binary, metadata
from .security import Security

# `martlet up` reports a failed start after 60 seconds, so this limit is reached only if that process hangs.
_START_TIMEOUT_SECONDS = 90
_TIMEOUT_SECONDS = 30
_POLL_INTERVAL_SECONDS = 0.01
_LOG_LINES_MAX = 100

_Result = TypeVar("_Result")


class ClusterError(Exception):
    """The cluster did not start, a node failed, or an operation on the cluster failed."""


@dataclasses.dataclass(frozen=True)
class Node:
    """One node of a cluster. Its addresses stay the same when it restarts."""

    id: int
    host: str
    port: int
    #: The URL of the node's web console, metrics and probes.
    http_url: str
    #: The path of the node's log file.
    log: str


class Cluster:
    """A cluster of `nodes` nodes on free ports and in a temporary directory. The node IDs start at 1.

    `settings` overrides broker settings on every node. `sasl` and `tls` make the cluster require a login and
    encryption, with the generated credentials in `security`. `apply` is a file or a directory with KafkaTopic and
    KafkaUser resources. The constructor returns when the cluster is ready and has these resources. The cluster
    ends with `stop`, at the end of a `with` block, or when this process exits.
    """

    #: The clusters that this process has started and not stopped yet.
    running: ClassVar[list[Cluster]] = []

    #: The value of `bootstrap.servers` for clients: `host:port` of every node, separated by commas.
    bootstrap_servers: str
    #: The nodes by their ID.
    nodes: dict[int, Node]
    #: The credentials for clients, or None if the cluster uses neither SASL nor TLS.
    security: Security | None

    def __init__(
        self,
        nodes: int = 3,
        settings: dict[str, str] | None = None,
        *,
        sasl: bool = False,
        tls: bool = False,
        apply: str | os.PathLike | None = None,
    ) -> None:
        self._binary = binary.path()
        self._errors = tempfile.TemporaryFile("a+", errors="replace")
        # The IDs of the nodes that are killed or frozen.
        self._unavailable: set[int] = set()
        options = [f"--override={name}={value}" for name, value in (settings or {}).items()]
        options += ["--sasl"] * sasl + ["--tls"] * tls
        if apply is not None:
            options.append(f"--apply={os.fspath(apply)}")
        # In a session of its own, `martlet up` outlives a signal to the test's process group and deletes its directory.
        self._process = subprocess.Popen(
            [self._binary, "up", "--fixture", "--nodes", str(nodes), *options],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            start_new_session=True,
        )
        try:
            description = self._read_description()
        except BaseException:
            self._end_process()
            raise
        self.bootstrap_servers = description["bootstrapServers"]
        self.nodes = {}
        for node in description["nodes"]:
            host, _, port = node["address"].rpartition(":")
            self.nodes[node["id"]] = Node(node["id"], host, int(port), node["httpUrl"], node["log"])
        members = ("protocol", "mechanism", "username", "password", "caFile", "clientConfigFile")
        self.security = description["security"] and Security(*(description["security"][name] for name in members))
        self._directory = description["directory"]
        self._schema_registry_url = description["schemaRegistryUrl"]
        Cluster.running.append(self)

    def __enter__(self) -> Cluster:
        return self

    def __exit__(self, kind, value, trace) -> None:
        self.stop()

    def __repr__(self) -> str:
        return f"<martlet.Cluster {self.bootstrap_servers}>"

    @property
    def schema_registry_url(self) -> str:
        """The URL of the schema registry, which connects to the cluster at its first request."""
        if self._schema_registry_url is None:
            raise ClusterError(self._error_output())
        return self._schema_registry_url

    @property
    def client_settings(self) -> dict[str, str]:
        """The addresses and the credentials, with the setting names of librdkafka and confluent-kafka."""
        settings = {"bootstrap.servers": self.bootstrap_servers}
        if self.security:
            settings["security.protocol"] = self.security.protocol
            settings["sasl.mechanism"] = self.security.mechanism
            settings["sasl.username"] = self.security.username
            settings["sasl.password"] = self.security.password
            settings["ssl.ca.location"] = self.security.ca_file
        return {name: value for name, value in settings.items() if value is not None}

    def create_topic(
        self,
        name: str,
        partitions: int = 1,
        replication_factor: int | None = None,
        configs: dict[str, str] | None = None,
    ) -> None:
        """Creates a topic, and returns when all available nodes know the leader of each partition.

        The default replication factor is the number of nodes, but at most 3. Raises ClusterError if the topic exists.
        """
        arguments = ["topics", "--create", f"--topic={name}", f"--partitions={partitions}"]
        arguments += ["--bootstrap-server", ",".join(f"{node.host}:{node.port}" for node in self._available_nodes())]
        arguments += [f"--config={key}={value}" for key, value in (configs or {}).items()]
        if replication_factor is not None:
            arguments.append(f"--replication-factor={replication_factor}")
        if self.security:
            arguments += ["--command-config", self.security.client_config_file]
        self._run(arguments)

        def all_have_leaders() -> bool | None:
            known = [[leader for leader in view.values() if leader >= 0] for view in self._leaders_by_node(name)]
            return all(len(leaders) >= partitions for leaders in known) or None

        problem = f"A partition of the new topic {name!r} has no leader after {_TIMEOUT_SECONDS} s."
        _wait_for(all_have_leaders, _TIMEOUT_SECONDS, problem)

    def kill(self, node: int) -> None:
        """Kills a node with SIGKILL, and returns when its process has exited."""
        self._request("kill", node)
        self._unavailable.add(node)

    def restart(self, node: int) -> None:
        """Starts a node again with its data and its ports. A node that is running or frozen is killed first.

        Returns when the node serves clients. If a majority of the nodes is still killed or frozen, no restarted node
        can serve, so this method returns at once.
        """
        self.kill(node)
        self._request("start", node)
        self._node_returned(node)

    def freeze(self, node: int) -> None:
        """Suspends a node with SIGSTOP. Its connections stay open, but it does not respond."""
        self._request("freeze", node)
        self._unavailable.add(node)

    def resume(self, node: int) -> None:
        """Lets a frozen node continue."""
        self._request("resume", node)
        self._node_returned(node)

    def leader_of(self, topic: str, partition: int = 0, timeout: float = _TIMEOUT_SECONDS) -> int:
        """Returns the ID of the partition's leader.

        Waits for up to `timeout` seconds until all available nodes report the same leader, and that leader is neither
        killed nor frozen. After `kill` or `freeze`, the result is therefore the new leader.
        """

        def agreed_leader() -> int | None:
            leaders = {view.get(partition) for view in self._leaders_by_node(topic)}
            return next((node.id for node in self._available_nodes() if leaders == {node.id}), None)

        problem = (
            f"Partition {partition} of topic {topic!r} has no available leader after {timeout} s. "
            "Check that the partition exists, that a majority of the nodes is running, and that no node has crashed."
        )
        return _wait_for(agreed_leader, timeout, problem)

    def logs(self) -> dict[int, str]:
        """Returns the last 100 lines of each node's log, by node ID."""
        logs = {}
        for node in self.nodes.values():
            try:
                with open(node.log, errors="replace") as file:
                    logs[node.id] = "".join(collections.deque(file, _LOG_LINES_MAX))
            except OSError as error:
                logs[node.id] = f"The log cannot be read: {error}\n"
        return logs

    def stop(self) -> None:
        """Ends the nodes and deletes their data. Raises ClusterError if a node has crashed since the start."""
        if self not in Cluster.running:
            return
        Cluster.running.remove(self)
        logs = self.logs()
        errors = self._end_process()
        if self._process.returncode != 0:
            # `martlet up` cannot delete the directory if it was killed.
            shutil.rmtree(self._directory, ignore_errors=True)
            details = "".join(f"\nThe log of node {node}:\n{log}" for node, log in logs.items())
            raise ClusterError(f"`martlet up` exited with code {self._process.returncode}.\n{errors}{details}")

    def _read_description(self) -> dict:
        with selectors.DefaultSelector() as selector:
            selector.register(self._process.stdout, selectors.EVENT_READ)
            line = self._process.stdout.readline() if selector.select(_START_TIMEOUT_SECONDS) else b""
        if not line:
            # The file for standard error stays empty if its file system is full.
            hint = f"`martlet up` has printed no error. Check that {tempfile.gettempdir()} has free space."
            raise ClusterError(f"The cluster did not start.\n{self._error_output() or hint}")
        return json.loads(line)

    def _end_process(self) -> str:
        """Stops `martlet up`, and returns its standard error."""
        with self._errors, self._process:
            self._process.terminate()
            try:
                self._process.wait(_TIMEOUT_SECONDS)
            except subprocess.TimeoutExpired:
                self._process.kill()
            return self._error_output()

    def _error_output(self) -> str:
        self._errors.seek(0)
        return self._errors.read()

    def _request(self, action: str, node: int) -> None:
        if node not in self.nodes:
            raise ClusterError(f"There is no node {node!r}. The node IDs are {sorted(self.nodes)}.")
        self._run(["up", "--dir", self._directory, f"--{action}", str(node)])

    def _run(self, arguments: list[str]) -> None:
        try:
            done = subprocess.run([self._binary, *arguments], capture_output=True, text=True, timeout=_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired as error:
            raise ClusterError(f"`martlet {arguments[0]}` has not finished after {_TIMEOUT_SECONDS} s.") from error
        if done.returncode != 0:
            raise ClusterError(done.stdout + done.stderr)

    def _leaders_by_node(self, topic: str) -> list[dict[int, int]]:
        """Returns the leaders of the topic's partitions according to each available node."""
        nodes = self._available_nodes()
        return [metadata.partition_leaders((node.host, node.port), topic, self.security) for node in nodes]

    def _available_nodes(self) -> list[Node]:
        return [node for node in self.nodes.values() if node.id not in self._unavailable]

    def _node_returned(self, returned: int) -> None:
        """Marks a node as available. If the nodes then have a quorum, waits until the available nodes serve clients."""
        self._unavailable.discard(returned)
        available = self._available_nodes()
        if len(available) <= len(self.nodes) // 2:
            return
        for node in available:
            # A node listens only when it can serve clients.
            problem = f"Node {node.id} does not serve clients after {_TIMEOUT_SECONDS} s. See {node.log}."
            _wait_for(lambda: socket.create_connection((node.host, node.port), 1), _TIMEOUT_SECONDS, problem).close()


def _wait_for(attempt: Callable[[], _Result | None], timeout: float, problem: str) -> _Result:
    """Repeats `attempt` while it returns None or raises OSError, and returns its result."""
    deadline = time.monotonic() + timeout
    while True:
        cause = None
        try:
            if (result := attempt()) is not None:
                return result
        except OSError as error:
            cause = error
        if time.monotonic() > deadline:
            raise ClusterError(problem) from cause
        time.sleep(_POLL_INTERVAL_SECONDS)

"""A cluster with a dynamic controller quorum (KIP-853)."""

import json
import os
import re
import time

from support.cluster import Cluster, Node, run

# The default timeout in seconds.
WAIT_LIMIT = 30
# Error messages with which the leader rejects a voter change that may succeed on retry.
LATER = "lagging behind|Another voter change|not committed|cannot contact voter|are not fetching"
# The error message for a change that was appended but not committed in time. It may still take effect.
COMMIT_TIMED_OUT = "not committed before the timeout"


def poll_until(what, condition, limit=WAIT_LIMIT):
    """Polls until `condition` returns a truthy value, and returns that value."""
    deadline = time.monotonic() + limit
    while True:
        found = condition()
        if found:
            return found
        if time.monotonic() > deadline:
            raise AssertionError(f"not after {limit} s: {what}")
        time.sleep(0.05)


class Quorum(Cluster):
    """A cluster with brokers 1 to n and dedicated controllers 11, 12, and so on."""

    def __init__(self, brokers=2, controllers=3, static=False):
        super().__init__(0)
        self.size = brokers
        self.directories = {}
        self.static = static
        first = [11 + n for n in range(controllers)]
        self.first = first
        self.servers = ",".join(f"127.0.0.1:{self.controller_port(n)}" for n in first)
        for number in first:
            self.add_controller(number)
            self.directories[number] = run("storage", "random-uuid").stdout.strip()
        for number in range(1, brokers + 1):
            self.nodes[number] = Node(
                self,
                number,
                {
                    "process.roles": "broker",
                    "listeners": f"PLAINTEXT://127.0.0.1:{self.port(number)}",
                    "default.replication.factor": brokers,
                    "offsets.topic.replication.factor": min(brokers, 3),
                    "min.insync.replicas": 1,
                    **self.common(number),
                },
            )

    def common(self, number):
        quorum = {"controller.quorum.bootstrap.servers": self.servers}
        if self.static and (number in self.first or number < 11):
            quorum["controller.quorum.voters"] = ",".join(
                f"{n}@127.0.0.1:{self.controller_port(n)}" for n in self.first
            )
        return {
            "node.id": number,
            "controller.listener.names": "CONTROLLER",
            "log.dirs": os.path.join(self.directory, f"node-{number}", "data"),
            "http.listener": f"127.0.0.1:{self.http_port(number)}",
            **quorum,
        }

    def add_controller(self, number, **extra):
        own = {
            "process.roles": "controller",
            "listeners": f"CONTROLLER://127.0.0.1:{self.controller_port(number)}",
            **self.common(number),
        }
        own.update({k.replace("_", "."): v for k, v in extra.items()})
        self.nodes[number] = Node(self, number, own)
        return self.nodes[number]

    @property
    def bootstrap(self):
        return ",".join(f"127.0.0.1:{self.port(n)}" for n, node in self.nodes.items() if node.is_broker)

    @property
    def controllers(self):
        return ",".join(f"127.0.0.1:{self.controller_port(n)}" for n, node in self.nodes.items() if not node.is_broker)

    def format(self):
        voters = ",".join(f"{n}@127.0.0.1:{self.controller_port(n)}:{self.directories[n]}" for n in self.first)
        for node in self.nodes.values():
            flags = []
            if not node.is_broker and not self.static:
                flags = ["--initial-controllers", voters]
            run("storage", "format", "-t", self.cluster_id, "-c", node.config, "--ignore-formatted", *flags)

    def format_new_voter(self, number):
        """Formats a controller's directory without an initial voter set."""
        run("storage", "format", "-t", self.cluster_id, "-c", self.nodes[number].config, "--no-initial-controllers")

    def start_new_voter(self, number, **extra):
        self.add_controller(number, **extra)
        self.format_new_voter(number)
        self.nodes[number].start()
        self.nodes[number].wait_ready()

    def tool(self, *arguments, direct=False, check=True):
        where = ["--bootstrap-controller", self.controllers] if direct else ["--bootstrap-server", self.bootstrap]
        return run("metadata-quorum", *where, *arguments, check=check)

    def status(self):
        shown = self.tool("describe", "--status", check=False)
        if shown.returncode != 0:
            return None
        return dict(re.split(r":\s+", line, maxsplit=1) for line in shown.stdout.splitlines())

    def voters(self):
        """Maps each voter's node ID to its directory ID."""
        status = poll_until("the quorum describes itself", self.status)
        return {v["id"]: v["directoryId"] for v in json.loads(status["CurrentVoters"])}

    def leader(self):
        return int(poll_until("the quorum describes itself", self.status)["LeaderId"])

    def add(self, number, check=True):
        """Adds a running controller as a voter, retrying until it has caught up."""
        return self.change(
            ["--command-config", self.nodes[number].config, "add-controller"], "already among the voters", check
        )

    def remove(self, number, directory=None, check=True, direct=False):
        directory = directory or self.voters()[number]
        return self.change(
            ["remove-controller", "--controller-id", str(number), "--controller-directory-id", directory],
            "not among the voters",
            check,
            direct,
        )

    def change(self, arguments, already_applied, check, direct=False):
        """Retries a voter change until it succeeds or fails with a non-retriable error.

        After a timeout, a retry may fail with the message `already_applied` because the change has taken effect.
        """
        is_in_doubt = False

        def attempt():
            nonlocal is_in_doubt
            done = self.tool(*arguments, check=False, direct=direct)
            if done.returncode == 0 or not re.search(LATER, done.stderr):
                return done
            is_in_doubt = is_in_doubt or COMMIT_TIMED_OUT in done.stderr
            return None

        done = poll_until(f"{arguments[-1]}", attempt)
        if check and done.returncode != 0 and not (is_in_doubt and already_applied in done.stderr):
            raise AssertionError(done.stdout + done.stderr)
        return done

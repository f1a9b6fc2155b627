"""The cluster under test, and the checks for crashes, hangs, memory growth and failed restarts."""

import os
import re
import shutil
import subprocess
import time
import urllib.error
import urllib.request

from support.cluster import Cluster, run
from support.security.logins import PACKAGE, plain

# `admin` is a super user. ACLs allow `alice` everything, `bob` some resources, and `mallory` nothing.
USERS = ["admin", "alice", "bob", "mallory"]
PASSWORD = "secret"
RESIDENT_MB_MAX = 600
# Generous, so that a debug build on a busy machine is not reported as hung.
HANG_SECONDS = 60
BACKTRACE = (
    "SWIFT_BACKTRACE=enable=yes,interactive=no,color=no,threads=crashed,registers=none,images=none,limit=24,"
    "warnings=suppressed"
)
CRASH = re.compile(r"Fatal error|Program crashed|\*\*\* Signal")
# The server logs these events only if it has a bug or has stored something that it cannot read. The exceptions
# follow from share state that the fuzzer has written in place of a broker: a higher leader epoch fences the leader of
# the share partition, and the leader rejects a batch of the `share_state` conversation that has an unknown state.
FAULT_EVENTS = re.compile(
    r"\b(responseEncodingFailed|recordValidationFailed|(?:group|transaction|shareState)LoadFailed|logCompactionFailed)\b"
    r"(?!.*\bcause=FENCED_LEADER_EPOCH)(?! group=\W?state-.*\bcause=CORRUPT_MESSAGE).*"
)
# Short intervals let timers, retention, compaction and snapshots act on fuzzed state within a round.
SETTINGS = {
    "offsets.topic.num.partitions": 2,
    "transaction.state.log.num.partitions": 2,
    "share.coordinator.state.topic.num.partitions": 2,
    "transaction.state.log.min.isr": 1,
    "share.coordinator.state.topic.min.isr": 1,
    "group.initial.rebalance.delay.ms": 0,
    "group.streams.initial.rebalance.delay.ms": 0,
    "group.consumer.assignment.interval.ms": 0,
    "group.share.assignment.interval.ms": 0,
    "group.streams.assignment.interval.ms": 0,
    "group.min.session.timeout.ms": 1,
    "group.consumer.min.session.timeout.ms": 1,
    "group.consumer.min.heartbeat.interval.ms": 1,
    "group.share.min.session.timeout.ms": 1,
    "group.share.min.heartbeat.interval.ms": 1,
    "group.streams.min.session.timeout.ms": 1,
    "group.streams.min.heartbeat.interval.ms": 1,
    "group.share.min.record.lock.duration.ms": 1_000,
    "share.coordinator.snapshot.update.records.per.snapshot": 3,
    "log.retention.check.interval.ms": 500,
    "log.cleaner.backoff.ms": 500,
    "offsets.retention.check.interval.ms": 1_000,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 500,
    "transaction.remove.expired.transaction.cleanup.interval.ms": 1_000,
    "delegation.token.expiry.check.interval.ms": 1_000,
    "delegation.token.secret.key": "fuzz",
    "metadata.log.max.record.bytes.between.snapshots": 500_000,
    "request.timeout.ms": 10_000,
    "broker.session.timeout.ms": 9_000,
    "connection.failed.authentication.delay.ms": 0,
    "client.telemetry.enable": "true",
    "errors.deadletterqueue.auto.create.topics.enable": "true",
}


class Finding(Exception):
    """A fault of the server. Findings with equal `summary` are reported once."""

    def __init__(self, summary, details=""):
        super().__init__(summary)
        self.summary = summary
        self.details = details


def security_settings():
    jaas = plain("admin", PASSWORD, *(f'user_{user}="{PASSWORD}"' for user in USERS))
    unsigned_tokens = f'{PACKAGE}.oauthbearer.OAuthBearerLoginModule required unsecuredValidatorScopeClaimName="scope";'
    return {
        "listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER",
        "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
        "sasl.mechanism.inter.broker.protocol": "PLAIN",
        "sasl.mechanism.controller.protocol": "PLAIN",
        "listener.name.client.plain.sasl.jaas.config": jaas,
        "listener.name.client.oauthbearer.sasl.jaas.config": unsigned_tokens,
        "listener.name.controller.plain.sasl.jaas.config": jaas,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:admin",
    }


class Target(Cluster):
    """Combined nodes with two log directories each. A secure cluster requires SASL and has an authorizer.

    A dynamic quorum stores its voters in the metadata log (KIP-853), and accepts requests that change them.
    """

    def __init__(self, nodes, is_secure, has_dynamic_quorum=False):
        super().__init__(
            nodes,
            **{
                **SETTINGS,
                "inter.broker.listener.name": "CLIENT",
                "min.insync.replicas": 1,
                "listener.security.protocol.map": "CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT",
                "transaction.state.log.replication.factor": nodes,
                "share.coordinator.state.topic.replication.factor": nodes,
                **(security_settings() if is_secure else {}),
            },
        )
        self.is_secure = is_secure
        self.has_dynamic_quorum = has_dynamic_quorum
        self.log_positions = dict.fromkeys(self.nodes, 0)
        self.peak_mb = 0
        # Why a node is down. `check` raises it until the cluster is restarted.
        self.finding = None
        for node in self.nodes.values():
            node.prefix = ["env", BACKTRACE]
            if has_dynamic_quorum:
                voters = node.properties.pop("controller.quorum.voters")
                node.properties["controller.quorum.bootstrap.servers"] = re.sub(r"\d+@", "", voters)
            node.write_config(
                **{
                    "listeners": node.properties["listeners"].replace("PLAINTEXT://", "CLIENT://"),
                    "log.dirs": ",".join(self.log_directories(node.number)),
                }
            )

    def format(self):
        if not self.has_dynamic_quorum:
            return super().format()
        voters = ",".join(
            f"{number}@127.0.0.1:{self.controller_port(number)}:{run('storage', 'random-uuid').stdout.strip()}"
            for number in self.nodes
        )
        for node in self.nodes.values():
            run("storage", "format", "-t", self.cluster_id, "-c", node.config, "--initial-controllers", voters)

    def log_directories(self, number):
        return [os.path.join(self.nodes[number].directory, name) for name in ("data-1", "data-2")]

    def metadata_files(self, number):
        return sorted(os.listdir(os.path.join(self.log_directories(number)[0], "__cluster_metadata-0")))

    def check(self):
        """Raises a Finding if a node has crashed, has exceeded the memory limit or has logged a fault."""
        if self.finding:
            raise self.finding
        for node in self.nodes.values():
            start = self.log_positions[node.number]
            text = self.read_log(node, start)
            if CRASH.search(text) or node.process.poll() is not None:
                # The runtime prints a backtrace before the process exits.
                node.process.wait(5 * HANG_SECONDS)
                self.finding = crash(node, self.read_log(node, start))
                raise self.finding
            peak = peak_resident_mb(node.process.pid)
            self.peak_mb = max(self.peak_mb, peak)
            if peak > RESIDENT_MB_MAX:
                node.kill()
                self.finding = Finding(
                    f"memory: a node exceeded {RESIDENT_MB_MAX} MB", f"Node {node.number} used {peak} MB."
                )
                raise self.finding
            if fault := FAULT_EVENTS.search(text):
                request = re.search(r"request=\W?(\w+)", fault[0])
                raise Finding(f"logged fault: {fault[1]} {request[1] if request else ''}".strip(), fault[0][:2_000])

    def save_logs(self, directory):
        for node in self.nodes.values():
            shutil.copy(node.log, os.path.join(directory, f"node-{node.number}.log"))

    def read_log(self, node, start):
        with open(node.log, "rb") as log:
            log.seek(start)
            data = log.read()
        self.log_positions[node.number] = start + len(data)
        return data.decode(errors="replace")

    def wait_until(self, condition, summary, seconds=HANG_SECONDS):
        deadline = time.monotonic() + seconds
        while not condition():
            self.check()
            if time.monotonic() > deadline:
                raise Finding(summary, f"The fuzzer waited {seconds} s.")
            time.sleep(0.05)

    def responds(self, path):
        """Whether the HTTP endpoint returns 200 on every node."""
        try:
            for number in self.nodes:
                with urllib.request.urlopen(f"http://127.0.0.1:{self.http_port(number)}{path}", timeout=5) as page:
                    page.read()
        except (urllib.error.URLError, OSError):
            return False
        return True

    def shut_down(self, number):
        """Requests a controlled shutdown of one node, which must exit with status 0."""
        node = self.nodes[number]
        try:
            status = node.terminate(2 * HANG_SECONDS)
        except subprocess.TimeoutExpired:
            raise Finding("hang: a node does not shut down", node.tail()) from None
        if status != 0:
            self.check()

    def restart(self, path="/ready"):
        """Kills and starts all nodes, which replay their logs, and waits until `path` returns 200."""
        for node in self.nodes.values():
            node.kill()
        self.finding = None
        for node in self.nodes.values():
            self.read_log(node, self.log_positions[node.number])
            node.start()
        try:
            self.wait_until(lambda: self.responds(path), f"{path} does not return 200")
        except Finding as finding:
            raise Finding(f"restart: {finding.summary}", finding.details) from None


def peak_resident_mb(pid):
    try:
        with open(f"/proc/{pid}/status") as status:
            peak = re.search(r"VmHWM:\s+(\d+)", status.read())
    except (FileNotFoundError, ProcessLookupError):
        peak = None
    # A process that has just exited has no memory statistics.
    return int(peak[1]) // 1024 if peak else 0


def crash(node, log):
    """Identifies a crash by its message and its innermost frames outside the system libraries."""
    match = CRASH.search(log)
    if not match:
        return Finding(f"crash: exit status {node.process.returncode}", f"Node {node.number}:\n{node.tail(10)}")
    report = log[log.rfind("\n", 0, match.start()) + 1 :]
    message = re.search(r"Fatal error: [^\n:]{0,60}|Swift runtime failure: [a-z ]+", report)
    frames = re.findall(r"0x[0-9a-f]+ (?:.* in )?(?:static )?([\w.]+).* \+ \d+ (?:in (?!lib)|at )", report)[:3]
    return Finding(
        f"crash: {message[0].strip() if message else match[0]} at {' < '.join(frames)}",
        f"Node {node.number}:\n{report}",
    )

"""A fuzzer of Kafka's protocol and of the HTTP services. README.md describes it."""

import argparse
import collections
import itertools
import os
import random
import signal
import sys
import time

import access_conversations
import admin_conversations
import connect_conversations
import console_conversations
import controller_conversations
import group_conversations
import internal_topic_conversations
import log_conversations
import mutation
import registry_conversations
import telemetry_conversations
from client import ApiCoverage, Client, Route
from service_session import ServiceSession
from service_target import ServiceClient, ServiceTarget
from session import GROUP_KEY, SHARE_KEY, TRANSACTION_KEY, Abandoned, Session
from support.clients import schemas
from support.clients.raw_client import API_NAMES, AS_MARTLET
from target import HANG_SECONDS, Finding, Target

CONVERSATIONS = (
    log_conversations.CONVERSATIONS
    + group_conversations.CONVERSATIONS
    + admin_conversations.CONVERSATIONS
    + telemetry_conversations.CONVERSATIONS
)
SERVICE_CONVERSATIONS = (
    registry_conversations.CONVERSATIONS + connect_conversations.CONVERSATIONS + console_conversations.CONVERSATIONS
)
# The node count of a round's cluster, whether it requires authentication, and whether its quorum is dynamic.
CLUSTERS = [(1, True, False), (3, False, True), (1, False, True), (3, True, False)]
DISRUPTIVE_CONVERSATIONS = [admin_conversations.internal_topic_changes] * 2 + controller_conversations.CONVERSATIONS
# Requests generated for these APIs can make the cluster unavailable, so they are sent at the end of a round.
DISRUPTIVE_APIS = {
    "Vote",
    "BeginQuorumEpoch",
    "EndQuorumEpoch",
    "AddRaftVoter",
    "RemoveRaftVoter",
    "UpdateRaftVoter",
    "UnregisterBroker",
    "UnregisterController",
    "UpdateFeatures",
    "BrokerRegistration",
    "ControllerRegistration",
}
PROGRESS_SECONDS = 15


def generated_requests(is_disruptive):
    """A conversation that sends requests that are generated from the schema alone for each advertised API version."""

    def every_version(s):
        if not is_disruptive:
            s.topic()
        # A user without ACLs receives responses that other code builds than the handler.
        users = ["mallory", s.rng.choice(["admin", "alice"])] if s.target.is_secure else ["admin"]
        for (is_controller, api), versions in s.advertised.items():
            message = schemas.request(api)
            for version, user in itertools.product(
                versions if (api in DISRUPTIVE_APIS) == is_disruptive else [], users
            ):
                value = s.mutator.struct(message, message["fields"], version)
                s.client.send(Route(s.node, is_controller, user), api, version, value, 0.3, is_mutated=True)

    return every_version


class Round:
    """A new cluster, a sequence of conversations, and the restarts that replay what they wrote."""

    kind = "protocol"

    def __init__(self, run, number):
        self.run = run
        self.number = number
        self.target = Target(*CLUSTERS[number % len(CLUSTERS)])
        self.client = Client(self.target, run.coverage)
        self.advertised = {}
        self.step = "start"

    def play(self):
        try:
            self.target.start(HANG_SECONDS)
            self.discover()
            self.prepare()
            rng, options = random.Random(f"{self.run.options.seed}/{self.number}"), self.run.options
            plan = [each for _ in range(options.passes) for each in rng.sample(CONVERSATIONS, len(CONVERSATIONS))]
            for index, conversation in enumerate(plan + [generated_requests(False)]):
                if not self.run.is_over():
                    self.converse(index, conversation)
            self.step = "restart"
            self.target.wait_until(lambda: not self.client.check_in_flight(), "hang", 2 * HANG_SECONDS)
            self.check_metrics()
            if rng.random() < 0.5:
                self.target.shut_down(1)
            self.restart()
            for index, conversation in enumerate(DISRUPTIVE_CONVERSATIONS + [generated_requests(True)]):
                self.converse(len(plan) + 1 + index, conversation, is_disruptive=True)
            self.step = "final restart"
            self.check_metrics()
            self.restart(is_disruptive=True)
        except Finding as finding:
            self.run.report(finding, self)
        finally:
            self.run.peak_mb = max(self.run.peak_mb, self.target.peak_mb)
            self.client.close()
            self.target.stop()

    def session(self, label):
        return Session(self.client, self.advertised, self.run.options, f"{self.number}-{label}")

    def discover(self):
        """Reads the advertised API versions of both listeners. Versions without a schema are no longer served."""
        for is_controller in False, True:
            route = Route(1, is_controller, "admin")
            listed = self.client.send(route, "ApiVersions", 3, AS_MARTLET, HANG_SECONDS)
            # The node treats a connection with Martlet's software name differently, so the conversations use another.
            self.client.disconnect(route)
            for entry in listed["ApiKeys"]:
                api = API_NAMES[entry["ApiKey"]]
                first = max(entry["MinVersion"], schemas.request(api)["versions"][0])
                self.advertised[is_controller, api] = range(first, entry["MaxVersion"] + 1)
        self.run.advertised.update(self.advertised)

    def prepare(self):
        s = self.session("setup")
        admin_conversations.grant_acls(s)
        if self.number % 4 != 3:
            admin_conversations.enable_dead_letters(s)
        for key_type, key in (GROUP_KEY, "a"), (TRANSACTION_KEY, "a"), (SHARE_KEY, "a:AAAAAAAAAAAAAAAAAAAAAg:0"):
            s.admin("FindCoordinator", KeyType=key_type, CoordinatorKeys=[key])

    def converse(self, index, conversation, is_disruptive=False):
        """Runs one conversation. After a crash or a hang it restarts the cluster, so that the round can continue."""
        if self.run.options.only not in (None, index):
            return
        self.step = f"conversation {index} ({conversation.__name__})"
        self.client.journal.append([self.step, ""])
        s = self.session(index)
        try:
            try:
                conversation(s)
            except Abandoned:
                self.run.abandoned += 1
            if not is_disruptive:
                # Some topics stay, for retention, compaction and recovery.
                if s.topics and s.rng.random() < 0.6:
                    s.admin("DeleteTopics", TimeoutMs=2_000, Topics=[dict(TopicId=topic.id) for topic in s.topics])
                self.client.check_in_flight()
            self.check_responsive()
        except Finding as finding:
            self.run.report(finding, self)
            if self.target.finding or finding.summary.startswith("hang"):
                self.restart(is_disruptive)
        self.run.conversations += 1
        self.run.show_progress(self)

    def check_responsive(self):
        self.target.check()
        for node in self.target.nodes:
            route = Route(node, True, "admin")
            self.target.wait_until(
                lambda: self.client.send(route, "ApiVersions", 0, {}, 5),
                "hang: the controller listener does not respond",
            )

    def check_metrics(self):
        """Rendering the metrics computes lags and rates from the fuzzed state."""
        self.target.wait_until(lambda: self.target.responds("/metrics"), "hang: /metrics does not respond")

    def restart(self, is_disruptive=False):
        self.client.close()
        self.target.restart("/live" if is_disruptive else "/ready")
        if is_disruptive:
            # Readiness is not required here, but the nodes need time to replay the metadata log.
            deadline = time.monotonic() + 3
            self.target.wait_until(lambda: self.target.responds("/ready") or time.monotonic() > deadline, "restart")
        else:
            self.target.wait_until(self.are_coordinators_loaded, "restart: a coordinator does not finish loading")
        self.check_responsive()

    def are_coordinators_loaded(self):
        s = self.session("loaded")
        responses = [s.admin(api, node) for node in self.target.nodes for api in ("ListGroups", "ListTransactions")]
        return all(response.get("ErrorCode") == 0 for response in responses)


class ServiceRound:
    """A new node and Connect worker, conversations with their HTTP APIs, forged records, and a restart."""

    kind = "services"

    def __init__(self, run, number):
        self.run = run
        self.number = number
        self.target = ServiceTarget(is_secure=number % 2 == 1)
        self.client = ServiceClient(self.target, run.statuses)
        self.step = "start"

    def play(self):
        options = self.run.options
        rng, plan = random.Random(f"{options.seed}/services/{self.number}"), []
        conversations = SERVICE_CONVERSATIONS + (access_conversations.CONVERSATIONS if self.target.is_secure else [])
        for _ in range(options.passes):
            plan += rng.sample(conversations, len(conversations))
        # A forged record can legitimately make a service reject changes, so these conversations end the round.
        plan += internal_topic_conversations.CONVERSATIONS * options.passes
        try:
            self.target.start(HANG_SECONDS)
            for index, conversation in enumerate(plan):
                if not self.run.is_over() and options.only in (None, index):
                    self.converse(index, conversation)
            self.step = "restart"
            self.target.restart()
        except Finding as finding:
            self.run.report(finding, self)
        finally:
            self.run.peak_mb = max(self.run.peak_mb, self.target.peak_mb)
            self.target.stop()

    def converse(self, index, conversation):
        """Runs one conversation. After a crash or a hang it restarts the processes, so that the round can continue."""
        self.step = f"conversation {index} ({conversation.__name__})"
        self.client.journal.append([self.step, ""])
        try:
            try:
                conversation(ServiceSession(self.client, self.run.options.seed, f"{self.number}-{index}"))
            except Abandoned:
                self.run.abandoned += 1
            self.target.check_serving()
        except Finding as finding:
            self.run.report(finding, self)
            if self.target.finding or finding.summary.startswith("hang"):
                self.target.restart()
                self.client.sessions.clear()
        self.run.conversations += 1
        self.run.show_progress(self)


ROUND_KINDS = {each.kind: each for each in (Round, ServiceRound)}


class Run:
    """The coverage and the findings of all rounds."""

    def __init__(self, options):
        self.options = options
        self.coverage = collections.defaultdict(ApiCoverage)
        self.advertised = {}
        # The outcomes of the requests to the HTTP services, by the kind of request.
        self.statuses = collections.defaultdict(collections.Counter)
        self.findings = collections.Counter()
        self.conversations = self.abandoned = self.peak_mb = 0
        self.began = self.shown = time.monotonic()

    def is_over(self):
        return self.options.round is None and time.monotonic() - self.began > 60 * self.options.minutes

    def play(self):
        """Plays the selected rounds. Without a selection, the kinds of rounds share the time equally."""
        kinds = [self.options.kind] if self.options.kind else list(ROUND_KINDS)
        for number, kind in itertools.product(self.options.round or [], kinds):
            ROUND_KINDS[kind](self, number).play()
        numbers, seconds = dict.fromkeys(kinds, 0), dict.fromkeys(kinds, 0)
        while self.options.round is None and not self.is_over():
            kind, began = min(kinds, key=seconds.get), time.monotonic()
            ROUND_KINDS[kind](self, numbers[kind]).play()
            numbers[kind] += 1
            seconds[kind] += time.monotonic() - began

    def report(self, finding, current):
        self.findings[finding.summary] += 1
        if self.findings[finding.summary] > 1:
            return
        directory = os.path.join(self.options.output, f"seed-{self.options.seed}-finding-{len(self.findings)}")
        os.makedirs(directory, exist_ok=True)
        command = (
            f"make fuzz KIND={current.kind} SEED={self.options.seed} ROUND={current.number} "
            f"PASSES={self.options.passes} REPEATS={self.options.repeats_max}"
        )
        with open(os.path.join(directory, "finding.txt"), "w") as file:
            file.write(f"{finding.summary}\nDuring {current.step}. To reproduce: {command}\n\n{finding.details}\n")
        with open(os.path.join(directory, "requests.txt"), "w") as file:
            file.writelines(f"{request} -> {outcome}\n" for request, outcome in current.client.journal)
        current.target.save_logs(directory)
        print(f"FINDING {finding.summary}\n  during {current.step}; `{command}`; saved in {directory}", flush=True)

    def show_progress(self, current):
        if time.monotonic() - self.shown >= PROGRESS_SECONDS:
            self.shown = time.monotonic()
            print(f"{self.totals()}; {current.kind} round {current.number}, {current.step}", flush=True)

    def totals(self):
        requests = sum(counts.sent for counts in self.coverage.values())
        requests += sum(
            n for counts in self.statuses.values() for status, n in counts.items() if isinstance(status, int)
        )
        return (
            f"{time.monotonic() - self.began:.0f} s: {requests} requests in {self.conversations} conversations "
            f"({self.abandoned} abandoned), {len(self.findings)} findings"
        )

    def show_summary(self):
        if self.advertised:
            self.show_api_coverage()
        if self.statuses:
            print(f"\n{'Service and kind of request':45}outcomes")
        for name, counts in sorted(self.statuses.items()):
            print(f"{name:45}{', '.join(f'{status}: {counts[status]}' for status in sorted(counts, key=str))}")
        print(f"\nSeed {self.options.seed}, {self.totals()}. Peak memory of a process: {self.peak_mb} MB.")
        for summary, count in self.findings.items():
            print(f"  {count} x {summary}")

    def show_api_coverage(self):
        print(f"\n{'API':30}{'versions':>9}{'sent':>8}{'accepted':>9}{'mutated':>9}{'accepted':>9}  error codes")
        covered = advertised = 0
        for api in sorted({api for _, api in self.advertised}):
            counts = self.coverage[api]
            versions = {(side, version) for side in (False, True) for version in self.advertised.get((side, api), [])}
            sent = len(versions & counts.versions.keys())
            covered, advertised = covered + sent, advertised + len(versions)
            print(
                f"{api:30}{f'{sent}/{len(versions)}':>9}{counts.sent:8}{counts.accepted:9}{counts.mutated:9}"
                f"{counts.mutated_accepted:9}  {' '.join(map(str, sorted(counts.errors)))}"
            )
        print(f"\nSent {covered} of {advertised} API versions (per listener).")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--minutes", type=float, default=20, help="start no conversation after this time")
    parser.add_argument("--seed", type=int, default=int(time.time()))
    parser.add_argument("--kind", choices=ROUND_KINDS, help="run only rounds of this kind")
    parser.add_argument("--round", type=int, nargs="+", help="run exactly these rounds, without a time limit")
    parser.add_argument("--only", type=int, help="run only the conversation with this number in each round")
    parser.add_argument("--passes", type=int, default=4, help="how often a round runs each kind of conversation")
    parser.add_argument(
        "--repeats-max", type=int, default=max(mutation.REPEATS), help="how often a mutation may repeat an entry"
    )
    parser.add_argument("--output", required=True, help="the directory for findings")
    run = Run(parser.parse_args())
    # Exiting through an exception stops the nodes, which run in sessions of their own.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("The fuzzer was terminated."))
    print(f"Fuzzing with seed {run.options.seed}.", flush=True)
    run.play()
    run.show_summary()
    return 1 if run.findings else 0


if __name__ == "__main__":
    sys.exit(main())

"""Runs histories on a testbed.

A transcript is the list of the observations of a history, one for each step. To make transcripts reproducible, the
execution waits after each step until the cluster has finished the background work that the step has caused.
"""

import concurrent.futures
import contextlib
import copy
import time

from support.clients import schemas
from support.clients.raw_client import decode, frame, produce_fields
from support.differential import batches
from support.differential.bindings import Bindings
from support.differential.history import (
    SEGMENT_INTERVAL_MS,
    Batch,
    Cleanup,
    Consume,
    Disconnect,
    Expire,
    Fault,
    Rebalance,
    Request,
    TopicId,
)
from support.differential.observations import Observer, observe
from support.differential.permitted import CLOSED, NO_RESPONSE
from support.differential.testbed import (
    ADMIN,
    GROUP_TOPIC,
    RESPONSE_TIMEOUT,
    TRANSACTION_TOPIC,
    USERS,
    Admin,
    WaitExpired,
    wait_until,
)

THREADS = 8
# The errors that only say "not yet": COORDINATOR_LOAD_IN_PROGRESS and CONCURRENT_TRANSACTIONS.
TRANSIENT_ERRORS = {14, 51}
# INVALID_PRODUCER_EPOCH and PRODUCER_FENCED.
FENCING_ERRORS = {47, 90}
# The requests that a coordinator can hold until other members have sent theirs, and the group's state meanwhile.
HOLDING_STATES = {"JoinGroup": "PreparingRebalance", "SyncGroup": "CompletingRebalance"}
PARTITION_APIS = {
    *("Produce", "Fetch", "ListOffsets", "DeleteRecords", "OffsetForLeaderEpoch", "DescribeProducers"),
    *("WriteTxnMarkers", "ShareFetch", "ShareAcknowledge"),
}
TRANSACTION_APIS = {
    *("InitProducerId", "AddPartitionsToTxn", "AddOffsetsToTxn", "EndTxn", "DescribeTransactions", "ListTransactions")
}
# The names of all topics that a history can create.
TOPICS = ("@a", "@b", "@table", "@new", "@wide")
CLEANUP_CONFIGS = {
    "compact": {"cleanup.policy": "compact", "min.compaction.lag.ms": "0", "min.cleanable.dirty.ratio": "0"},
    "delete": {"retention.bytes": "1"},
}
HELD = "held"


def run(testbed, histories, expected=None):
    """Runs histories of one profile side by side, and returns their transcripts.

    `expected` has Kafka's transcript for each history. It only decides for which held requests an execution waits.
    """
    transcripts = []
    for start in range(0, len(histories), USERS):
        executions = [
            Execution(testbed, history, f"user{index:03}", expected and expected[start + index])
            for index, history in enumerate(histories[start : start + USERS])
        ]
        with concurrent.futures.ThreadPoolExecutor(THREADS, "execution") as pool:
            for fault in (*histories[0].profile.faults, None):
                try:
                    list(pool.map(Execution.run_until_fault if fault else Execution.finish, executions))
                finally:
                    testbed.check_nodes()
                if fault:
                    testbed.inject(fault)
        transcripts += [execution.transcript for execution in executions]
    return transcripts


def partitions_of(assignment):
    """Returns the partition numbers in the observation of a member's assignment, which has one topic."""
    return {each for name, value in schemas.walk(assignment) if name == "Partitions" for each in value}


class Execution:
    """One run of one history."""

    def __init__(self, testbed, history, user, expected):
        self.testbed, self.history, self.expected = testbed, history, expected
        self.bindings = Bindings(next(testbed.prefixes), user)
        self.admin = Admin(testbed)
        self.transcript = []
        # The connections by (actor, node, user).
        self.connections = {}
        # The request and the connection of each actor whose request the coordinator holds.
        self.held = {}
        # The partitions of each member after the latest Rebalance step.
        self.assignments = {}
        # True after a step has failed. The remaining steps would have no reproducible result, and are skipped.
        self.is_stuck = False

    def run_until_fault(self):
        """Runs the steps before the next fault, and closes all connections."""
        for count, step in enumerate(self.history.steps[len(self.transcript) :]):
            try:
                is_skipped = self.is_stuck or isinstance(step, Fault)
                if count == 0 and not is_skipped:
                    self.refresh_topics()
                self.transcript.append({} if is_skipped else self.perform(step))
            except Exception as error:
                # A response that cannot be decoded or lacks a field must not end the other executions.
                self.transcript.append({"Failure": str(error) if isinstance(error, WaitExpired) else repr(error)})
                self.is_stuck = True
            if isinstance(step, Fault):
                break
        for actor in {actor for actor, _, _ in self.connections}:
            self.disconnect(actor)
        self.admin.close()

    def finish(self):
        """Runs the remaining steps, and deletes the history's topics and its user's ACLs."""
        self.run_until_fault()
        self.admin.call(None, "DeleteTopics", 5, TopicNames=self.bindings.resolve(list(TOPICS)), TimeoutMs=60_000)
        acls = dict(ResourceTypeFilter=1, ResourceNameFilter=None, PatternTypeFilter=1, HostFilter=None)
        acls |= dict(PrincipalFilter=f"User:{self.bindings.user}", Operation=1, PermissionType=1)
        self.admin.call(None, "DeleteAcls", 3, Filters=[acls])
        self.admin.close()

    def perform(self, step):
        match step:
            case Request():
                return self.request(step)
            case Consume():
                return self.consume(step)
            case Cleanup():
                return self.clean_up(step)
            case Rebalance():
                return self.rebalance(step)
            case Expire():
                return self.expire(step)
            case Disconnect(actor):
                self.disconnect(actor)
                return {}

    # MARK: Requests

    def request(self, request):
        if request.actor in self.held:
            self.disconnect(request.actor)
        message = schemas.request(request.api)
        fields = schemas.project(message, self.bindings.resolve(request.fields), request.version)
        deadline = time.monotonic() + RESPONSE_TIMEOUT
        response = first_response = self.exchange(request, fields)
        while isinstance(response, dict) and schemas.error_codes(response) & TRANSIENT_ERRORS:
            if time.monotonic() > deadline:
                raise WaitExpired("The wait for the end of a transient error expired.")
            time.sleep(0.02)
            response = self.exchange(request, fields)
        self.await_effects(request, fields, response)
        if response is HELD:
            return self.collect_held_responses()
        observation = {"Response": self.receive(request, response), **self.collect_held_responses()}
        if request.api == "InitProducerId" and response is not first_response and response is not CLOSED:
            # CONCURRENT_TRANSACTIONS is the only sign that a rejected request has aborted a transaction.
            if first_response["ErrorCode"] == 51 and response["ErrorCode"] in FENCING_ERRORS:
                observation["AbortedTransaction"] = True
        return observation

    def exchange(self, request, fields):
        """Sends a request, and returns the decoded response, CLOSED, HELD or NO_RESPONSE."""
        key = request.actor, self.route(request), self.bindings.user if request.is_restricted else ADMIN
        if key not in self.connections:
            self.connections[key] = self.testbed.connect(*key[1:], client_id=request.actor)
        connection = self.connections[key]
        # Kafka completes the first join of an empty group on a timer thread, so no later request shows its end.
        is_held = request.api in HOLDING_STATES
        client_id = request.actor
        if request.api == "JoinGroup":
            # A generated member ID starts with the client ID, and the range assignor sorts the members by their IDs.
            client_id += "" if fields["MemberId"] else f"{len(self.transcript):03}"
            is_held = self.settled_group(fields["GroupId"])["GroupState"] not in ("Empty", "Dead", "")
        try:
            connection.send(frame(request.api, request.version, client_id, **fields))
            if is_held:
                self.held[request.actor] = request, connection
                return HELD
            if request.api == "Produce" and fields["Acks"] == 0:
                # The broker reports an error by closing the connection, which the next request detects.
                connection.call("ApiVersions", 0)
                return NO_RESPONSE
            data = connection.poll(RESPONSE_TIMEOUT)
        except (ConnectionError, AssertionError):
            self.disconnect(request.actor)
            return CLOSED
        if data is None:
            raise WaitExpired("The wait for the response expired.")
        return decode(request.api, request.version, data)

    def receive(self, request, response):
        """Lets the actor learn from a response, and returns the observation."""
        if not isinstance(response, dict):
            return response
        self.bindings.label_identifiers(request, response)
        if not request.loses_response:
            self.bindings.learn(request, response)
        return observe(request.api, request.version, response, self.bindings)

    def collect_held_responses(self):
        """Returns the observations of the held requests that the latest step has completed."""
        observations = {}
        groups = {request.fields["GroupId"] for request, _ in self.held.values()}
        states = {group: self.settled_group(self.bindings.resolve(group))["GroupState"] for group in sorted(groups)}
        for actor, (request, connection) in sorted(self.held.items()):
            name = f"{request.api} of {actor}"
            is_due = request.is_misrouted or states[request.fields["GroupId"]] != HOLDING_STATES[request.api]
            is_due |= bool(self.expected) and name in self.expected[len(self.transcript)]
            try:
                data = connection.poll(RESPONSE_TIMEOUT / 6 if is_due else 0)
            except ConnectionError:
                self.disconnect(actor)
                observations[name] = CLOSED
                continue
            if data is not None:
                del self.held[actor]
                observations[name] = self.receive(request, decode(request.api, request.version, data))
        return observations

    def route(self, request):
        """Returns the node that leads the request's first partition, or its coordinator."""
        partition = (TRANSACTION_TOPIC if request.api in TRANSACTION_APIS else GROUP_TOPIC), 0
        if request.api in PARTITION_APIS:
            values = [value for _, value in schemas.walk(request.fields)]
            topics = [value.name if isinstance(value, TopicId) else value for value in values]
            indexes = [
                index
                for name, value in schemas.walk(request.fields)
                if name in ("Index", "Partition", "PartitionIndex", "PartitionIndexes")
                for index in (value if isinstance(value, list) else [value])
            ]
            partition = next((topic for topic in topics if topic in TOPICS), None), next(iter(indexes), 0)
        leader = self.leader(*partition)
        others = [node for node in self.testbed.running if node != leader]
        return others[0] if request.is_misrouted and others else leader

    def leader(self, topic, partition):
        leader = self.bindings.partitions.get((topic, partition), {}).get("LeaderId")
        return leader if leader in self.testbed.running else self.testbed.running[0]

    def disconnect(self, actor):
        self.held.pop(actor, None)
        for key in [key for key in self.connections if key[0] == actor]:
            self.connections.pop(key).close()

    def refresh_topics(self):
        topics = self.admin.topics([*self.bindings.resolve(list(TOPICS)), GROUP_TOPIC, TRANSACTION_TOPIC])
        self.bindings.update_topics(topics)
        return [topic for topic in topics if topic["Name"].startswith(self.bindings.prefix)]

    # MARK: Background work

    def await_effects(self, request, fields, response):
        api = request.api
        if "forwarded" in schemas.request(api)["api"]["flags"] and not api.startswith(("Describe", "List")):
            if api == "AlterPartitionReassignments":
                wait_until("the reassignments", self.has_no_reassignments)
            self.admin.await_metadata()
            self.admin.await_high_watermarks(self.refresh_topics())
        elif api == "Produce" and fields["Acks"] != -1:
            self.admin.await_high_watermarks(self.refresh_topics())
        elif api in ("EndTxn", "InitProducerId"):
            wait_until("the transaction markers", self.has_no_ending_transactions)
        elif api == "JoinGroup" and isinstance(response, dict):
            # Kafka responds before it has committed the record of a new group, and describes only committed groups.
            self.settled_group(fields["GroupId"])
        elif api == "ShareGroupHeartbeat" and isinstance(response, dict) and response["MemberEpoch"] > 0:
            wait_until("the share state", lambda: self.has_share_state(fields["GroupId"]))

    def settled_group(self, group):
        """Returns the description of a classic group after its coordinator has handled all earlier requests.

        After the first OffsetFetch request, the broker has read those requests. After the second, the coordinator has
        handled them, and because of `RequireStable` it has also committed their records.
        """
        coordinator = self.leader(GROUP_TOPIC, 0)
        for _ in range(2):
            self.admin.call(coordinator, "OffsetFetch", 7, GroupId=group, Topics=[], RequireStable=True)
        return self.admin.call(coordinator, "DescribeGroups", 0, Groups=[group])["Groups"][0]

    def has_no_reassignments(self):
        topics = self.admin.call(None, "ListPartitionReassignments", 0)["Topics"]
        return not any(topic["Name"].startswith(self.bindings.prefix) for topic in topics)

    def has_no_ending_transactions(self):
        states = ["PrepareCommit", "PrepareAbort", "PrepareEpochFence"]
        response = self.admin.call(self.leader(TRANSACTION_TOPIC, 0), "ListTransactions", 0, StateFilters=states)
        return not any(
            each["TransactionalId"].startswith(self.bindings.prefix) for each in response["TransactionStates"]
        )

    def has_share_state(self, group):
        """Returns true if the share group has state for every partition to which a member subscribes."""
        coordinator = self.leader(GROUP_TOPIC, 0)
        (described,) = self.admin.call(coordinator, "ShareGroupDescribe", 1, GroupIds=[group])["Groups"]
        names = {self.bindings.symbolic(name) for each in described["Members"] for name in each["SubscribedTopicNames"]}
        groups = [{"GroupId": group, "Topics": None}]
        (offsets,) = self.admin.call(coordinator, "DescribeShareGroupOffsets", 0, Groups=groups)["Groups"]
        initialized = {
            (self.bindings.symbolic(topic["TopicName"]), each["PartitionIndex"])
            for topic in offsets["Topics"]
            for each in topic["Partitions"]
        }
        return all(partition in initialized for partition in self.bindings.partitions if partition[0] in names)

    # MARK: Rebalances and timeouts

    def errors_of(self, request):
        response = self.request(request)["Response"]
        return sorted(schemas.error_codes(response)) if isinstance(response, dict) else response

    def rebalance(self, step):
        errors = list(map(self.errors_of, step.changes))

        def stable_group():
            before = copy.deepcopy(self.bindings.learned)
            failures = [each for each in map(self.errors_of, step.heartbeats) if each]
            assert not failures, f"The heartbeats failed with {failures}."
            (group,) = self.request(step.describe)["Response"]["Groups"].values()
            is_assigned = all(partitions_of(each["Assignment"]) for each in group["Members"].values())
            return is_assigned and group["GroupState"] == "Stable" and self.bindings.learned == before and group

        group = wait_until("the rebalance", stable_group)
        previous = self.assignments
        self.assignments = {name: partitions_of(each["Assignment"]) for name, each in group["Members"].items()}
        members = {
            name: {
                "MemberEpoch": group["Members"][name]["MemberEpoch"],
                "Size": len(partitions),
                "Kept": len(partitions & previous.get(name, set())),
            }
            for name, partitions in self.assignments.items()
        }
        assigned = sorted(each for partitions in self.assignments.values() for each in partitions)
        return {"Errors": errors, "GroupEpoch": group["GroupEpoch"], "Members": members, "Partitions": assigned}

    def expire(self, step):
        def has_expired():
            request = step.probe
            response = self.exchange(request, self.bindings.resolve(request.fields))
            return tuple(sorted(value for name, value in schemas.walk(response) if name == step.field)) == step.values

        errors = self.errors_of(step.trigger)
        wait_until("the timeout", has_expired)
        return {"Errors": errors}

    # MARK: Logs

    def read(self, node, topic, partition, is_read_committed=False):
        """Returns all batches that a consumer can fetch from a replica, and the last partition response."""

        def fetch(offset):
            partitions = [{"Partition": partition, "FetchOffset": offset, "PartitionMaxBytes": 1 << 20}]
            topics = [{"Topic": self.bindings.resolve(topic), "Partitions": partitions}]
            response = self.admin.call(node, "Fetch", 12, IsolationLevel=int(is_read_committed), Topics=topics)
            return response["Responses"][0]["Partitions"][0]

        earliest = [{"PartitionIndex": partition, "Timestamp": -2}]
        topics = [{"Name": self.bindings.resolve(topic), "Partitions": earliest}]
        start = self.admin.call(node, "ListOffsets", 1, ReplicaId=-2, Topics=topics)["Topics"][0]["Partitions"][0]
        found, aborted, offset = [], set(), start["Offset"]
        while more := batches.decode((last := fetch(offset))["Records"] or b""):
            found += more
            aborted |= {(each["ProducerId"], each["FirstOffset"]) for each in last["AbortedTransactions"] or []}
            offset, previous = more[-1]["BaseOffset"] + more[-1]["LastOffsetDelta"] + 1, offset
            if offset <= previous:
                break
        result = {name: last[name] for name in ("ErrorCode", "LogStartOffset", "LastStableOffset", "HighWatermark")}
        transactions = [{"ProducerId": producer, "FirstOffset": offset} for producer, offset in aborted]
        return {**result, "Batches": found, "AbortedTransactions": transactions}

    def consume(self, step):
        log = self.read(self.leader(step.topic, step.partition), step.topic, step.partition, step.is_read_committed)
        return Observer("Fetch", self.bindings).struct(log)

    def clean_up(self, step):
        log = self.read(self.leader(step.topic, 0), step.topic, 0)
        if log["ErrorCode"] or log["LastStableOffset"] < log["HighWatermark"]:
            return {"Skipped": "The partition is missing or has an open transaction."}
        self.run_cleanup(step.topic, step.policy, step.timestamp)
        # A broker may split a compaction into several passes, and only a later pass marks a transaction marker for
        # deletion. After a second compaction, the log does not depend on the number of passes.
        if step.policy == "compact":
            self.run_cleanup(step.topic, step.policy, step.timestamp + SEGMENT_INTERVAL_MS)
        return {}

    def run_cleanup(self, topic, policy, timestamp):
        """Writes a record that the cleanup must remove, and enables the cleanup until no replica has that record."""
        name, before = self.bindings.resolve(topic), timestamp - SEGMENT_INTERVAL_MS
        for key, value, when in (b"end", b"obsolete", before), (b"end", b"current", before), (b"roll", b"", timestamp):
            data = batches.encode(Batch(((key, value),), when))
            self.admin.call(self.leader(topic, 0), "Produce", 8, **produce_fields(name, [(0, data)]))

        def is_clean(node):
            log = self.read(node, topic, 0)
            values = [record.get("Value") for batch in log["Batches"] for record in batch["Contents"]]
            is_removed = b"obsolete" not in values and (policy == "compact" or len(values) == 1)
            return log["HighWatermark"] == end and values[-1:] == [b""] and is_removed

        end = self.read(self.leader(topic, 0), topic, 0)["HighWatermark"]
        replicas = self.bindings.partitions[topic, 0]["IsrNodes"]
        # The headers of the remaining batches would differ after a compaction of a part of the closed segments.
        wait_until("the checkpoint", lambda: all(self.testbed.is_compactable(node, name, end) for node in replicas))
        with self.topic_configs(name, CLEANUP_CONFIGS[policy]):
            for node in replicas:
                wait_until("the cleanup", lambda: is_clean(node))

    @contextlib.contextmanager
    def topic_configs(self, topic, configs):
        def alter(operation):
            changes = [{"Name": name, "ConfigOperation": operation, "Value": value} for name, value in configs.items()]
            resource = {"ResourceType": 2, "ResourceName": topic, "Configs": changes}
            self.admin.call(None, "IncrementalAlterConfigs", 1, Resources=[resource])

        alter(operation=0)
        yield
        alter(operation=1)
        self.admin.await_metadata()

"""The parts of the differential test that need no cluster: the generator, the comparison, the reducer and the table."""

import contextlib
import itertools
import os
import tempfile
import unittest
from unittest import mock

from support import ROOT
from support.clients import schemas
from support.clients.raw_client import frame
from support.differential import fields, permitted
from support.differential.bindings import Bindings
from support.differential.campaign import Campaign, System
from support.differential.comparison import Difference, first_difference
from support.differential.generator import generate
from support.differential.history import RESTARTS, STEADY, Batch, Cleanup, Disconnect, Fault, History, Request
from support.differential.recordings import TranscriptCache
from support.differential.reduction import reduce
from support.differential.testbed import Disturbed, offsets_partition, prefixes


class Table(unittest.TestCase):
    def test_every_entry_cites_a_row_of_the_documented_differences(self):
        with open(os.path.join(ROOT, "docs", "differences-from-kafka.md")) as page:
            rows = {line.split("|")[1].strip() for line in page if line.startswith("|")}
        cited = {*(entry.row for entry in permitted.PERMITTED), *permitted.UNOBSERVED_ROWS}
        self.assertEqual(cited - rows, set())


class Generator(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.histories = [generate(seed) for seed in range(1, 121)]

    def test_a_seed_repeats_its_history(self):
        self.assertEqual(generate(10), self.histories[9])

    def test_every_history_has_the_faults_of_its_profile_in_order(self):
        for history in self.histories:
            self.assertEqual(tuple(step for step in history.steps if isinstance(step, Fault)), history.profile.faults)

    def test_histories_contain_every_version_of_every_client_api_in_an_encodable_form(self):
        requests = {
            (step.api, step.version): step
            for history in self.histories
            for step in history.steps
            if isinstance(step, Request)
        }
        self.assertEqual(set(requests), {(api, each) for api in fields.CLIENT_APIS for each in fields.versions(api)})
        for (api, version), request in requests.items():
            resolved = Bindings("prefix-", "user").resolve(request.fields)
            frame(api, version, **schemas.project(schemas.request(api), resolved, version))


class Comparison(unittest.TestCase):
    history = History(0, STEADY, 2 * (Request("a", "ConsumerGroupHeartbeat", 1, {}),))

    def compare(self, kafka, martlet):
        return first_difference(self.history, *([{"Response": each} for each in side] for side in (kafka, martlet)))

    def test_a_permitted_difference_does_not_hide_another_difference_of_the_same_step(self):
        kafka, martlet = {"HeartbeatIntervalMs": 5000, "MemberEpoch": 2}, {"HeartbeatIntervalMs": 250, "MemberEpoch": 3}
        self.assertEqual(self.compare([kafka, {}], [martlet, {}]).signature, "ConsumerGroupHeartbeat MemberEpoch")
        self.assertIsNone(self.compare([kafka, {}], [martlet | {"MemberEpoch": 2}, {}]))

    def test_a_permitted_difference_is_permitted_in_one_direction_only(self):
        self.assertIsNotNone(self.compare([{"HeartbeatIntervalMs": 250}, {}], [{"HeartbeatIntervalMs": 5000}, {}]))

    def test_an_aborted_transaction_may_be_missing_only_if_it_starts_after_the_records(self):
        def compare(first_offset):
            martlet = {"Records": {"[3]": {"BaseOffset": 3, "LastOffsetDelta": 1}}, "AbortedTransactions": []}
            kafka = martlet | {"AbortedTransactions": {"[p]": {"ProducerId": "p", "FirstOffset": first_offset}}}
            return self.compare([kafka, {}], [martlet, {}])

        self.assertIsNotNone(compare(4))
        self.assertIsNone(compare(5))

    def test_only_a_held_request_excuses_the_throttling_of_a_telemetry_request(self):
        def compare(join):
            telemetry = Request("a", "GetTelemetrySubscriptions", 0, {})
            history = History(0, STEADY, (Disconnect("a"), telemetry, Request("a", "JoinGroup", 0, {}), telemetry))
            sides = ([{}, {"Response": {}}, join, {"Response": {"ErrorCode": code}}] for code in (89, 0))
            return first_difference(history, *sides)

        self.assertIsNone(compare({}))
        self.assertIsNotNone(compare({"JoinGroup of a": {}}))

    def test_the_last_stable_offset_may_differ_only_if_kafka_reports_one_below_the_log_start_offset(self):
        def compare(*offsets):
            return self.compare(*([{"LogStartOffset": 1, "LastStableOffset": each}, {}] for each in offsets))

        self.assertIsNone(compare(0, 1))
        self.assertIsNotNone(compare(0, 2))
        self.assertIsNotNone(compare(2, 1))

    def test_the_latest_offset_may_differ_only_if_kafka_lists_a_stable_offset_below_the_log_start_offset(self):
        def response(**partition):
            return {"Response": {"Topics": {"[@a]": {"Partitions": {"[0]": partition}}}}}

        def compare(*offsets, isolation=1):
            listing = Request("x", "ListOffsets", 8, {"IsolationLevel": isolation, "Timestamp": -1})
            history = History(0, STEADY, (Request("x", "DeleteRecords", 1, {}), listing))
            return first_difference(history, *([response(LowWatermark=2), response(Offset=each)] for each in offsets))

        self.assertIsNone(compare(0, 2))
        self.assertIsNotNone(compare(0, 3))
        self.assertIsNotNone(compare(3, 2))
        self.assertIsNotNone(compare(0, 2, isolation=0))

    def test_an_empty_share_fetch_may_repeat_only_after_deleted_records_and_a_closed_session(self):
        records = [{"FirstOffset": 3}]

        def compare(first_api="DeleteRecords", first_records=(), epoch=-1):
            fetch = Request("a", "ShareFetch", 1, {"ShareSessionEpoch": 0})
            acknowledge = Request("a", "ShareAcknowledge", 1, {"ShareSessionEpoch": epoch})
            history = History(0, STEADY, (Request("x", first_api, 1, {}), fetch, acknowledge, fetch))
            earlier = [{}, {"Response": {"AcquiredRecords": list(first_records)}}, {}]
            sides = ([*earlier, {"Response": {"AcquiredRecords": each}}] for each in (records, []))
            return first_difference(history, *sides)

        self.assertIsNone(compare())
        self.assertIsNotNone(compare(first_api="Metadata"))
        self.assertIsNotNone(compare(first_records=records))
        self.assertIsNotNone(compare(epoch=1))

    def test_a_partition_size_may_differ_slightly_only_after_the_compaction_of_a_gzip_batch(self):
        def is_permitted(size, topic="@table", is_compressed=True):
            batch = Batch(fields.RECORDS, is_compressed=is_compressed)
            produce, describe = Request("a", "Produce", 4, {"Records": batch}), Request("a", "DescribeLogDirs", 2, {})
            history = History(0, STEADY, (produce, Cleanup("@table", "compact", 0), describe))
            path = ("Response", "Topics", f"[{topic}]", "PartitionSize")
            return permitted.is_size_after_recompression(Difference(history, 2, path, 323, size, ()))

        self.assertTrue(is_permitted(328))
        self.assertFalse(is_permitted(400))
        self.assertFalse(is_permitted(328, topic="@a"))
        self.assertFalse(is_permitted(328, is_compressed=False))

    def test_a_missing_array_element_is_a_difference(self):
        difference = self.compare([{}, {"Members": {"[a]": {}}}], [{}, {"Members": []}])
        self.assertEqual((difference.index, difference.martlet), (1, permitted.ABSENT))

    def test_both_systems_may_leave_a_transaction_unfinished_only_after_a_fencing_marker(self):
        def compare(marker_error, is_stuck_on_martlet=True):
            marker = Request("x", "WriteTxnMarkers", 1, {"Markers": [{"ProducerEpoch": 99}]})
            history = History(0, STEADY, (marker, Request("p", "EndTxn", 5, {})))
            written = {"Response": {"ErrorCode": marker_error}}
            stuck = {"Failure": "The wait for the transaction markers expired."}
            return first_difference(history, [written, stuck], [written, stuck if is_stuck_on_martlet else {}])

        self.assertIsNone(compare(0))
        self.assertIsNotNone(compare(31))
        self.assertIsNotNone(compare(0, is_stuck_on_martlet=False))

    def test_a_wait_that_expires_on_both_systems_is_a_difference(self):
        transcript = [{"Failure": "expired"}, {}]
        self.assertIsNotNone(first_difference(self.history, transcript, transcript))


class Campaigns(unittest.TestCase):
    histories = [History(seed, STEADY, (Disconnect("a"),)) for seed in range(8)]

    def run_campaign(self, run_on_martlet, cache=None):
        def run(testbed, histories, expected):
            if testbed == "Martlet":
                run_on_martlet([history.seed for history in histories])
            return [[{}] for _ in histories]

        return self.run_with(run, cache)

    def run_with(self, run, cache=None):
        def system(name):
            return System(name, lambda: contextlib.nullcontext(name), lambda text: None)

        campaign = Campaign(system("Kafka"), system("Martlet"), lambda text: None, cache)
        with mock.patch("support.differential.execution.run", run):
            campaign.run(self.histories)
        return campaign

    def test_a_history_that_ends_a_node_is_the_only_one_that_differs(self):
        def run(seeds):
            if 5 in seeds:
                raise ConnectionError()

        campaign = self.run_campaign(run)
        self.assertEqual([each.history.seed for each in campaign.confirmed], [5])
        self.assertEqual(campaign.unstable, [])

    def test_a_failure_of_a_cluster_that_does_not_recur_is_still_reported(self):
        campaign = self.run_campaign(mock.Mock(side_effect=[ConnectionError(), None, None]))
        self.assertEqual((campaign.confirmed, len(campaign.martlet.failures)), ([], 1))

    def test_histories_that_a_stalled_machine_has_disturbed_are_repeated_and_do_not_count(self):
        campaign = self.run_campaign(mock.Mock(side_effect=[Disturbed(), None]))
        self.assertEqual((campaign.confirmed, campaign.unstable, campaign.martlet.failures), ([], [], []))
        self.assertEqual(campaign.martlet.starts, 2)

    def test_a_difference_counts_only_if_kafka_reproduces_its_result(self):
        executions = itertools.count()

        def run(testbed, histories, expected):
            number = next(executions)
            return [[{"Value": -1 if testbed == "Martlet" else history.seed * number}] for history in histories]

        campaign = self.run_with(run)
        self.assertEqual(([each.history.seed for each in campaign.confirmed], len(campaign.unstable)), ([0], 7))

    def confirmed_fields(self, kafka, martlet):
        """Runs a campaign in which each system cycles through its transcripts, which have the two steps of a history."""
        self.histories = [History(0, STEADY, 2 * (Disconnect("a"),))]
        transcripts = {"Kafka": itertools.cycle(kafka), "Martlet": itertools.cycle(martlet)}
        campaign = self.run_with(lambda testbed, histories, expected: [next(transcripts[testbed])])
        return [each.field for each in campaign.confirmed]

    def test_random_values_do_not_count_if_the_executions_differ_at_alternating_steps(self):
        first, second, third = ([{"Early": early}, {"Late": late}] for early, late in ((0, 0), (1, 1), (0, 2)))
        self.assertEqual(self.confirmed_fields([first, second], [third]), [])

    def test_a_random_value_does_not_hide_a_later_difference(self):
        kafka = [[{"Random": number}, {"Fixed": 0}] for number in range(3)]
        self.assertEqual(self.confirmed_fields(kafka, [[{"Random": 0}, {"Fixed": 1}]]), ["Fixed"])

    def test_a_random_value_does_not_hide_another_field_of_its_step(self):
        kafka = [[{"Fixed": 0, "Random": number}, {}] for number in range(3)]
        self.assertEqual(self.confirmed_fields(kafka, [[{"Fixed": 1, "Random": 0}, {}]]), ["Fixed"])

    def test_a_second_run_with_a_cache_does_not_start_kafka(self):
        cache = TranscriptCache(self.enterContext(tempfile.TemporaryDirectory()))
        campaigns = [self.run_campaign(mock.Mock(), cache) for _ in range(2)]
        self.assertEqual([(each.kafka.starts, each.martlet.starts) for each in campaigns], [(1, 1), (0, 1)])

    def test_a_difference_from_a_cached_transcript_is_repeated_on_kafka(self):
        cache = TranscriptCache(self.enterContext(tempfile.TemporaryDirectory()))
        cache.transcripts(self.histories[:1], lambda histories: [[{"Skipped": "outdated"}]])
        campaign = self.run_campaign(mock.Mock(), cache)
        self.assertEqual((campaign.confirmed, [each.history.seed for each in campaign.unstable]), ([], [0]))


class Prefixes(unittest.TestCase):
    def test_a_prefix_is_skipped_if_two_groups_would_share_a_partition(self):
        # Among the first twelve prefixes, Kafka gives "group" and "missing" one partition only with these two.
        shared = [
            number
            for number in range(1, 13)
            if offsets_partition(f"h{number:05}-group") == offsets_partition(f"h{number:05}-missing")
        ]
        self.assertEqual(shared, [6, 10])
        self.assertFalse({"h00006-", "h00010-"} & set(itertools.islice(prefixes(), 12)))


class Reduction(unittest.TestCase):
    def test_only_the_faults_and_the_steps_that_cause_a_difference_remain(self):
        causes = [Disconnect("7"), Disconnect("40"), Disconnect("71")]

        def difference_of(history):
            if all(step in history.steps for step in causes):
                return Difference(history, history.steps.index(causes[-1]), ("Value",), 1, 2, ())

        steps = [Disconnect(str(number)) for number in range(100)]
        history = History(0, RESTARTS, (*steps[:50], *RESTARTS.faults, *steps[50:]))
        reduced = reduce(difference_of(history), lambda histories: list(map(difference_of, histories)))
        self.assertEqual(reduced.history.steps, (*causes[:2], *RESTARTS.faults, causes[2]))

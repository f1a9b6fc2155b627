"""A few rounds of the game day whose outcome does not depend on timing. `make game-day` plays the seeded rounds."""

import concurrent.futures
import unittest

from support.cluster import PORT_BASE
from support.game_day.__main__ import describe, play_in_process
from support.game_day.rounds import Plan, objection
from support.game_day.stops import judge

PLANS = [
    Plan(1, "missing_signing_keys", security="oauth"),
    Plan(1, "certificate_of_another_authority", security="tls"),
    Plan(1, "nothing", security="password", is_distant=True, has_noise=True),
]


class FixedRounds(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        # A single node uses every fifth port, so the rounds can interleave their ports.
        with concurrent.futures.ThreadPoolExecutor(len(PLANS)) as pool:
            results = pool.map(play_in_process, PLANS, range(PORT_BASE, PORT_BASE + len(PLANS)))
        cls.results = {result["fault"]: result for result in results}

    def assert_outage_is_reported(self, fault, cause):
        result = self.results[fault]
        self.assertEqual((result["clients"], result["objection"]), ("failing", None), describe(result))
        evidence = {finding["check"]: finding["evidence"] for finding in result["findings"]}
        self.assertIn(cause, evidence.get("connections-rejected", ""), result)

    def test_logins_that_fail_without_signing_keys_are_reported_with_the_logged_cause(self):
        self.assert_outage_is_reported("missing_signing_keys", "the JWKS has no key")

    def test_handshakes_that_fail_with_a_certificate_of_another_authority_are_reported_with_the_logged_cause(self):
        self.assert_outage_is_reported("certificate_of_another_authority", "unknown ca")

    def test_a_port_scanner_health_checks_and_a_wrong_password_do_not_make_the_cluster_unavailable(self):
        result = self.results["nothing"]
        self.assertIsNone(result["objection"], describe(result))
        self.assertNotIn("connections-rejected", [f["check"] for f in result["findings"] if f["severity"] == "error"])


class Oracle(unittest.TestCase):
    def test_a_yes_is_wrong_if_the_stop_interrupts_a_client_and_a_no_is_wrong_if_the_cluster_is_healthy(self):
        self.assertEqual([judge(0, False, names) for names in ([], ["commit"])], ["right yes", "wrong yes"])
        self.assertEqual([judge(2, True, []), judge(2, False, []), judge(3, True, [])], ["wrong no", "no", "no"])

    def test_differing_settings_excuse_only_the_failures_of_a_coordinator(self):
        self.assertNotIn("wrong", judge(0, False, ["commit"], has_differing_settings=True))
        self.assertEqual(judge(0, False, ["commit", "new producer"], has_differing_settings=True), "wrong yes")

    def test_only_a_verdict_that_contradicts_the_clients_is_wrong(self):
        verdicts = "healthy", "unverified", "degraded", "unavailable"
        pairs = [(clients, verdict) for clients in ("failing", "succeeding", "undecided") for verdict in verdicts]
        wrong = [pair for pair in pairs if objection(*pair, [])]
        self.assertEqual(wrong, [("failing", "healthy"), ("succeeding", "unavailable")])

    def test_a_remedy_that_discards_data_is_wrong_while_the_clients_succeed(self):
        findings = [{"remedies": [{"discardsData": False}, {"discardsData": True}]}]
        self.assertIsNotNone(objection("succeeding", "degraded", findings))
        self.assertIsNone(objection("failing", "degraded", findings))

    def test_an_error_about_lost_records_is_right_only_if_the_fault_has_destroyed_records(self):
        loss, other = (
            {"check": check, "severity": "error", "remedies": []} for check in ("lost-records", "leaderless")
        )
        self.assertIsNone(objection("succeeding", "unavailable", [loss], has_lost_records=True))
        self.assertIsNotNone(objection("succeeding", "unavailable", [loss]))
        self.assertIsNotNone(objection("succeeding", "unavailable", [loss, other], has_lost_records=True))

"""Short runs of the fuzzer with a fixed seed. `make fuzz` runs it for longer."""

import os
import re
import subprocess
import unittest

from support.cluster import BINARY, PORT_BASE, ROOT


class Fuzzer(unittest.TestCase):
    def fuzz(self, options):
        """Returns the output of a run, which must have no finding."""
        done = subprocess.run(
            [os.path.join(ROOT, "Tests", "Fuzz", "run"), BINARY, *options.split()],
            env={**os.environ, "MARTLET_TEST_PORT_BASE": str(PORT_BASE)},
            capture_output=True,
            text=True,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def test_fuzzed_requests_with_boundary_values_cause_no_crash_or_hang(self):
        # Round 0 has one node with authentication, and round 1 three nodes without.
        output = self.fuzz("--kind protocol --seed 1 --round 0 1 --passes 1 --repeats-max 200")
        sent, advertised = re.search(r"Sent (\d+) of (\d+) API versions", output).groups()
        self.assertEqual(sent, advertised, output)

    def test_fuzzed_http_requests_schemas_records_and_internal_topics_cause_no_crash_or_hang(self):
        output = self.fuzz("--kind services --seed 1 --round 0 --passes 1")
        # The mutated inputs must get past validation sometimes, or the round has tested only the rejections.
        for kind in "registry: descriptor", "registry: API POST", "console: API POST", "console: records":
            self.assertRegex(output, rf"{kind} +200: \d+")
        self.assertRegex(output, r"connect: \w+ converter .*read: \d+")
        self.assertRegex(output, r"connect: JSON converter and transforms .*applied: \d+")

    def test_fuzzed_http_requests_with_authentication_cause_no_crash_hang_or_unauthorized_access(self):
        output = self.fuzz("--kind services --seed 1 --round 1 --passes 1")
        for kind in "registry: API POST", "console: login", "console: records", "connect: API GET":
            self.assertRegex(output, rf"{kind} +200: \d+")
        for service in "console", "registry", "connect":
            self.assertRegex(output, rf"{service}: invalid credentials .*401: \d+")
        self.assertRegex(output, r"registry: no ACLs .*403: \d+")

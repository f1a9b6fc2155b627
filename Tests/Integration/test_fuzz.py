"""A short run of the protocol fuzzer with a fixed seed. `make fuzz` runs it for longer."""

import os
import re
import subprocess
import unittest

from cluster import BINARY, PORT_BASE, ROOT


class Fuzzer(unittest.TestCase):
    def test_fuzzed_requests_with_boundary_values_cause_no_crash_or_hang(self):
        # Round 0 has one node with authentication, and round 1 three nodes without.
        options = "--seed 1 --round 0 1 --passes 1 --repeats-max 200".split()
        done = subprocess.run(
            [os.path.join(ROOT, "Tests", "Fuzz", "run"), BINARY, *options],
            env={**os.environ, "MARTLET_TEST_PORT_BASE": str(PORT_BASE)},
            capture_output=True,
            text=True,
        )
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        sent, advertised = re.search(r"Sent (\d+) of (\d+) API versions", done.stdout).groups()
        self.assertEqual(sent, advertised, done.stdout)

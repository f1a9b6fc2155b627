"""Checks that the waits of the production guide end after a mistake. `make dist-test` runs the whole guide."""

import pathlib
import re
import subprocess
import unittest

from support import ROOT

GUIDE = pathlib.Path(ROOT, "docs", "operations", "production.md").read_text()
RETRY = re.search(r"(?ms)^retry\(\) \{.*?^\}\n", GUIDE)[0]


class Waits(unittest.TestCase):
    def test_the_guide_repeats_commands_only_with_its_retry_function(self):
        commands = "".join(re.findall(r"(?ms)^```sh\n(.*?)^```$", GUIDE.replace(RETRY, "")))
        self.assertEqual(re.findall(r"(?m)^[^#\n]*\b(?:until|while)\b.*", commands), [])

    def test_the_retry_function_fails_after_its_time_limit_and_names_the_command(self):
        script = RETRY + "retry 0 true && retry 1 test 1 = 2"
        done = subprocess.run(["bash", "-c", script], capture_output=True, text=True, timeout=60)
        self.assertEqual((done.returncode, done.stderr), (1, "'test 1 = 2' still fails after 1 seconds.\n"))

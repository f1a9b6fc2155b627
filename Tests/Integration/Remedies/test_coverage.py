"""Checks that every finding has a test that follows one of its remedies."""

import glob
import os
import pathlib
import re
import unittest

import pytest

from support import ROOT

pytestmark = pytest.mark.core

TABLE = pathlib.Path(ROOT, "Sources/StateMachines/Health/Findings/HealthCheck.swift")
CONFIGURATION_TESTS = "test_configuration_remedies.py"


def checks_of(*enums):
    """Returns the identifiers of the checks in these Swift enums."""
    bodies = [re.search(rf"enum {name}:.*?\n}}", TABLE.read_text(), re.S)[0] for name in enums]
    return {text or name for name, text in re.findall(r'case (\w+)(?: = "(.*)")?', "".join(bodies))}


def declared_in(names):
    """Returns the checks that these test modules declare with `@ends`."""
    text = "".join(pathlib.Path(os.path.dirname(__file__), name).read_text() for name in names)
    return set(re.findall(r'"(.*?)"', "".join(re.findall(r"@ends\((.*?)\)", text, re.S))))


class Coverage(unittest.TestCase):
    def test_every_finding_about_a_cluster_has_a_test_of_its_remedy(self):
        modules = set(glob.glob("test_*_remedies.py", root_dir=os.path.dirname(__file__))) - {CONFIGURATION_TESTS}
        self.assertEqual(declared_in(modules), checks_of("HealthCheck", "ProgressCheck"))

    def test_every_finding_about_a_configuration_file_has_a_test_of_its_remedy(self):
        self.assertEqual(declared_in([CONFIGURATION_TESTS]), checks_of("ConfigurationCheck"))

    def test_the_page_about_health_lists_every_check_of_a_cluster(self):
        page = pathlib.Path(ROOT, "docs/operations/health.md").read_text()
        self.assertEqual({check for check in checks_of("HealthCheck") if f"`{check}`" not in page}, set())

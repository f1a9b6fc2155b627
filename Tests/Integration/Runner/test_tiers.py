"""Tests the table of tiers and products, and the jobs that the runner derives from the table."""

import pathlib
import re
import tempfile
import unittest

import stages
import tiers

SAMPLE_FILES = {
    "Tests/Unit/Layer/LogTests/Suites.swift": "struct FastTests {}\nstruct SlowTests {}",
    "Tests/Integration/Area/test_listed.py": "class Listed:\n    def test_a(self): pass\n    def test_b(self): pass",
    "Tests/Integration/Area/test_mirror.py": "",
    "Tests/Integration/Area/test_unlisted.py": "",
}
SAMPLE_PRODUCTS = """
[mirror]
paths = ["Tests/Integration/Area/test_mirror.py"]
[broker]
paths = ["Tests/Unit/Layer", "Tests/Integration/Area"]
"""


class SampleTable(unittest.TestCase):
    def table(self, lists, **files):
        """Returns the table of a small source tree. `lists` are the tiers of the product `broker`."""
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for path, text in {**SAMPLE_FILES, tiers.TABLE: SAMPLE_PRODUCTS + lists, **files}.items():
            (root / path).parent.mkdir(parents=True, exist_ok=True)
            (root / path).write_text(text)
        return tiers.Table(root)

    def test_a_module_without_an_entry_has_the_extended_tier_and_the_product_of_its_nearest_path(self):
        table = self.table('core = ["Area/test_listed.py"]')
        self.assertEqual(table.errors(), [])
        for tier, product, names in [
            ("core", "broker", ["test_listed"]),
            ("ci", "broker", []),
            ("extended", "broker", ["test_unlisted"]),
            ("extended", "mirror", ["test_mirror"]),
        ]:
            self.assertEqual([module.stem for module in table.select([tier], [product]).modules], names)

    def test_the_most_specific_entry_decides_the_tier_of_a_process_test(self):
        table = self.table('core = ["Area/test_listed.py"]\nci = ["Area/test_listed.py::Listed::test_a"]')
        self.assertEqual(table.tier_of("Area/test_listed.py::Listed::test_a"), "ci")
        self.assertEqual(table.tier_of("Area/test_listed.py::Listed::test_again"), "core")
        self.assertEqual([module.stem for module in table.select(["ci"], ["broker"]).modules], ["test_listed"])

    def test_an_entry_can_name_a_test_that_its_class_inherits(self):
        module = "class Base:\n    def test_a(self): pass\nclass Derived(Base): pass\nclass Other: pass"
        derived, other = "Area/test_listed.py::Derived::test_a", "Area/test_listed.py::Other::test_a"
        table = self.table(f'ci = ["{derived}", "{other}"]', **{"Tests/Integration/Area/test_listed.py": module})
        self.assertEqual(table.errors(), [f"[broker] lists {other}, which does not exist."])

    def test_each_suite_of_a_swift_target_is_selected_by_exactly_its_own_tier(self):
        table = self.table('ci = ["LogTests::FastTests"]')
        fast, others = ["LogTests.FastTests", "LogTests.FastTests/a()"], ["LogTests.FastTestsToo/a()", "LogTests.a()"]
        for selected, expected in (["ci"], fast), (["extended"], others), (["ci", "extended"], fast + others):
            pattern = table.select(selected, ["broker"]).swift_targets["LogTests"]
            self.assertEqual([name for name in fast + others if re.search(pattern, name)], expected)
        self.assertEqual(table.select(["core"], ["broker"]).swift_targets, {})

    def test_an_entry_for_a_missing_test_is_an_error(self):
        for entry in [
            "GoneTests",
            "LogTests::GoneTests",
            "Area/test_gone.py",
            "Area/test_listed.py::Gone",
            "Area/test_listed.py::Listed::test_gone",
        ]:
            errors = self.table(f'ci = ["{entry}"]').errors()
            self.assertEqual(errors, [f"[broker] lists {entry}, which does not exist."])

    def test_a_duplicate_entry_a_misplaced_entry_an_unknown_key_and_an_empty_path_are_errors(self):
        for lists, error in [
            ('core = ["LogTests"]\nci = ["LogTests"]', "LogTests is listed twice."),
            ('ci = ["Area/test_mirror.py"]', "[broker] lists Area/test_mirror.py, which belongs to [mirror]."),
            ("nightly = []", "[broker] has the unknown key 'nightly'."),
            ('[other]\npaths = ["Tests/Gone"]', "[other] lists Tests/Gone, which contains no test."),
            ('[other]\npaths = ["Tests/Unit/Layer"]', "Tests/Unit/Layer is listed by [broker] and by [other]."),
        ]:
            self.assertEqual(self.table(lists).errors(), [error])

    def test_a_test_without_a_product_is_an_error(self):
        table = self.table("", **{"Tests/Integration/New/test_new.py": ""})
        self.assertEqual(table.errors(), ["Tests/Integration/New/test_new.py belongs to no product."])


class Repository(unittest.TestCase):
    def setUp(self):
        self.table = tiers.Table()

    def jobs(self, *arguments):
        """Returns the jobs that the runner plans for its arguments, by name."""
        options = stages.parse_options(self.table, arguments)
        return {
            job.name: job for phase in stages.plan(stages.selection_of(self.table, options), options) for job in phase
        }

    def test_every_test_belongs_to_a_product_and_no_entry_is_stale(self):
        self.assertEqual(self.table.errors(), [])

    def test_ci_runs_process_tests_of_every_product(self):
        for product in self.table.products:
            self.assertNotEqual(self.table.select(["core", "ci"], [product]).modules, [], product)

    def test_the_core_tier_builds_only_martlet_and_its_own_swift_tests(self):
        jobs = self.jobs("--tier=core")
        self.assertEqual(list(jobs), ["executables", "processes", "debug-build", "unit"])
        self.assertEqual(jobs["executables"].environment, {"MARTLET_TARGETS": "martlet"})
        built = jobs["debug-build"].environment["MARTLET_TARGETS"].split(",")
        self.assertEqual({self.table.tier_of(target) for target in built}, {"core"})

    def test_a_stage_builds_only_the_executables_that_its_tests_start(self):
        seeds = self.jobs("--stage=seeds", "--product=backup")
        self.assertEqual(seeds["executables"].environment, {"MARTLET_TARGETS": "simulate"})
        self.assertEqual(list(self.jobs("--stage=lint")), ["lint-sources"])
        self.assertEqual(list(self.jobs("--stage=processes", "--tier=core", "--binary=other")), ["processes"])

    def test_the_tiers_together_run_the_same_jobs_as_a_complete_run(self):
        self.assertEqual({name for tier in tiers.TIERS for name in self.jobs(f"--tier={tier}")}, set(self.jobs()))

"""Tests the decisions of the test runner: which jobs start, in which order, and which results fail a run."""

import concurrent.futures
import contextlib
import io
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest
import unittest.mock

from support.cluster import ROOT

sys.path.append(os.path.join(ROOT, "Tests", "Mutants"))


import admission
import build_progress
import isolation
import jobs
import mutants
import release_check
import run_by_name
import scheduler
import stages
import tiers


def job(name="job", command="true", **attributes):
    created = jobs.Job(name, ["sh", "-c", command])
    vars(created).update(attributes)
    return created


class Admission(unittest.TestCase):
    def admits(self, candidate, running):
        return scheduler.may_start(candidate, running, processors=2)

    def test_more_jobs_than_processors_start_only_while_the_processors_have_spare_capacity(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(unittest.mock.patch.object(admission, "SAMPLE_SECONDS", 0))
        utilization = self.enterContext(unittest.mock.patch.object(admission.Utilization, "since_last_call"))
        utilization.side_effect = [1, admission.UTILIZATION_MAX, 0.5]
        with admission.admitted(directory, "a", processors=2), admission.admitted(directory, "b", processors=2):
            self.assertEqual(utilization.call_count, 0)
            with admission.admitted(directory, "c", processors=2):
                self.assertEqual((utilization.call_count, admission.count_running(directory)), (3, 3))
        self.assertEqual(admission.count_running(directory), 0)

    def test_concurrent_test_processes_reserve_different_port_ranges(self):
        with isolation.reserved_port_range() as first, isolation.reserved_port_range() as second:
            self.assertNotEqual(first, second)

    def test_background_jobs_do_not_delay_other_jobs(self):
        running = [job(is_background=True)] * 2
        self.assertTrue(self.admits(job(), running))
        self.assertFalse(self.admits(job(is_background=True), running))

    def test_background_jobs_use_all_processors_only_while_no_other_job_runs(self):
        self.assertTrue(self.admits(job(is_background=True), [job(is_background=True)]))
        self.assertFalse(self.admits(job(is_background=True), [job(is_background=True), job()]))


class Results(unittest.TestCase):
    def setUp(self):
        self.enterContext(contextlib.chdir(self.enterContext(tempfile.TemporaryDirectory())))
        self.output = self.enterContext(contextlib.redirect_stdout(io.StringIO()))

    def test_a_failed_command_fails_the_run_and_its_output_is_shown(self):
        failing = job(command="echo the cause; exit 3")
        scheduler.run([failing])
        self.output.seek(0)
        self.output.truncate()
        self.assertEqual(stages.report([failing], 0, skips_fail=False), 1)
        self.assertIn("the cause", self.output.getvalue())

    def test_the_end_of_a_failure_is_shown_before_the_final_report(self):
        scheduler.run([job(command="seq -f 'line %g.' 100; exit 3")])
        self.assertIn("line 100.", self.output.getvalue())
        self.assertNotIn("line 90.", self.output.getvalue())

    def test_a_job_starts_after_its_prerequisite_and_is_blocked_if_the_prerequisite_fails(self):
        built, broken = job("built", "sleep 0.3; touch program"), job("broken", "exit 1")
        follower, blocked = job("follower", "test -e program", prerequisite=built), job("blocked", prerequisite=broken)
        last = job("last", prerequisite=blocked)
        scheduler.run([last, follower, blocked, built, broken])
        self.assertEqual([each.status for each in (follower, blocked, last)], ["ok", "BLOCKED", "BLOCKED"])

    def test_the_summary_has_the_processor_time_of_each_job_and_their_total(self):
        finished = [job("first", status="ok", processor_seconds=30), job("second", status="ok", processor_seconds=12)]
        stages.report(finished, 61, skips_fail=False)
        self.assertRegex(self.output.getvalue(), r"first +0 +30\nok +second +0 +12\n")
        self.assertIn("PASSED in 1 min 1 s and 42 processor seconds", self.output.getvalue())

    def test_a_background_job_cannot_raise_its_priority_again(self):
        background = job(command="renice -n 0 $$; echo priority $(nice)", is_background=True, niceness=19)
        scheduler.run([background])
        self.assertIn("priority 19", background.output())

    def test_a_command_that_runs_no_test_fails(self):
        empty = jobs.Job("empty", ["echo", "Ran 0 tests"], r"Ran (?P<count>\d+) tests")
        scheduler.run([empty])
        self.assertEqual(empty.status, "FAILED")

    def test_a_skipped_test_fails_the_run_only_in_ci(self):
        skipping = job(status="ok", skipped=["test_a: a server is not installed"])
        self.assertEqual(stages.report([skipping], 0, skips_fail=False), 0)
        self.assertEqual(stages.report([skipping], 0, skips_fail=True), 1)


class SelectionByName(unittest.TestCase):
    def setUp(self):
        self.enterContext(contextlib.chdir(ROOT))

    def test_a_swift_target_suite_or_test_name_selects_only_the_target_that_contains_it(self):
        for name in "ArchitectureTests", "SizeTests", "no line exceeds 120":
            self.assertEqual(run_by_name.swift_tests(name).units, ["ArchitectureTests"], name)

    def test_a_python_module_class_or_test_name_selects_only_the_module_that_contains_it(self):
        module = pathlib.Path(__file__).relative_to(ROOT)
        for name in "test_runner", "SelectionByName", "selects_only_the_module_that", f"{module}::SelectionByName":
            self.assertEqual(run_by_name.python_tests(name).units, [module], name)

    def test_a_module_of_another_suite_selects_the_make_target_of_that_suite(self):
        self.assertEqual(run_by_name.suite_arguments("test_compose"), ["docker-test", "TESTS=test_compose"])
        self.assertEqual(run_by_name.suite_arguments("Tests/Interop/test_tools.py"), ["interop", "TESTS=test_tools"])
        self.assertIsNone(run_by_name.suite_arguments("test_tools"))

    def test_an_unknown_name_selects_no_test(self):
        self.assertEqual(run_by_name.swift_tests("unknown.*").units + run_by_name.python_tests("unknown.*").units, [])

    def test_a_python_module_needs_only_the_programs_that_it_or_its_support_code_starts(self):
        def programs(name):
            return tiers.programs_of(run_by_name.python_tests(name).units)

        self.assertEqual(programs("test_failover"), [])
        self.assertIn("StreamsScenarios", programs("test_streams_state"))


class BuildProgress(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory(prefix="martlet-progress-")
        self.addCleanup(scratch.cleanup)
        self.directory = pathlib.Path(scratch.name)
        # The name, the share of the product's work in percent, the optimization flags and the dependencies.
        table = [
            ("Low", 10, ["-O", "-Onone"], []),
            ("Hot", 60, ["-O"], ["Low"]),
            ("Cold", 20, ["-Onone"], ["Low"]),
            ("program", 10, ["-Onone"], ["Low", "Hot", "Cold"]),
            ("Unrelated", 50, ["-O"], ["Low"]),
        ]
        description = {"swiftCommands": {}, "targetDependencyMap": {}}
        for name, percent, flags, dependencies in table:
            work_per_byte = build_progress.OPTIMIZED_WORK_PER_BYTE if flags == ["-O"] else 1
            source = self.directory / f"{name}.swift"
            source.write_bytes(bytes((percent * 10_000 - build_progress.WORK_PER_MODULE) // work_per_byte))
            description["swiftCommands"][name] = {"moduleName": name, "sources": [str(source)], "otherArguments": flags}
            description["targetDependencyMap"][name] = dependencies
        self.description = self.directory / "x86_64-unknown-linux-gnu" / "release" / "description.json"
        self.description.parent.mkdir(parents=True)
        self.description.write_text(json.dumps(description))
        self.progress = build_progress.Progress()

    def line_after(self, *compiled, seconds):
        for name in compiled:
            self.progress.consume(f"[7/9] Compiling {name} File.swift")
        options = ["-c", "release", "-Xswiftc", "-g", "--scratch-path", str(self.directory), "--product", "program"]
        return self.progress.describe(build_progress.read_modules(options), seconds)

    def test_the_fraction_weighs_the_modules_of_the_product_by_size_and_optimization(self):
        self.assertEqual(self.line_after(seconds=20), "0:20 elapsed, 0 % done")
        self.assertEqual(self.line_after("Low", "Hot", seconds=420), "7:00 elapsed, 70 % done, about 3 min left")
        self.assertEqual(self.line_after("program", seconds=600), "10:00 elapsed, 99 % done, less than a minute left")

    def test_the_remaining_time_grows_when_the_machine_is_slower(self):
        self.assertIn("about 9 min left", self.line_after("Low", seconds=60))
        self.assertIn("about 27 min left", self.line_after(seconds=180))

    def test_the_fraction_does_not_decrease_when_generated_code_adds_work(self):
        self.assertIn("70 % done", self.line_after("Low", "Hot", seconds=60))
        (self.directory / "Cold.swift").write_bytes(bytes(5_000_000))
        self.assertIn("70 % done", self.line_after(seconds=80))

    def test_an_up_to_date_module_counts_as_done_but_does_not_raise_the_measured_speed(self):
        self.assertEqual(self.line_after("Cold", seconds=120), "2:00 elapsed, 30 % done, about 7 min left")

    def test_an_incomplete_build_description_does_not_fail_the_build(self):
        self.description.write_text('{"swiftCommands": {')
        self.assertEqual(self.line_after(seconds=20), "0:20 elapsed, planning the build")

    def test_the_notices_of_a_whole_module_build_are_hidden_but_other_warnings_are_shown(self):
        output = (
            "warning: ignoring '-enable-batch-mode' because '-whole-module-optimization' was also specified\n"
            "remark: Incremental compilation has been disabled: it is not compatible with whole module optimization\n"
            "warning: another warning\n"
        )
        shown = subprocess.check_output([sys.executable, build_progress.__file__], input=output, text=True, timeout=60)
        self.assertEqual(shown, "warning: another warning\n")

    def test_a_failed_build_shows_its_errors_but_not_its_steps(self):
        swift = self.directory / "swift"
        swift.write_text("#!/bin/sh\nprintf '[1/2] Compiling Low File.swift\\nerror: first\\nerror: last'\nexit 1\n")
        swift.chmod(0o755)
        done = subprocess.run(
            [os.path.join(ROOT, "Tests", "Runner", "swift-build"), self.directory / "log"],
            env={**os.environ, "PATH": f"{self.directory}:{os.environ['PATH']}"},
            capture_output=True,
            text=True,
            timeout=60,
        )
        self.assertEqual((done.returncode, done.stdout), (1, "error: first\nerror: last"))
        self.assertIn("[1/2] Compiling Low", (self.directory / "log").read_text())


class ReleaseCheck(unittest.TestCase):
    def setUp(self):
        self.directory = self.enterContext(tempfile.TemporaryDirectory())
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.commit = self.enterContext(unittest.mock.patch.object(release_check, "current_commit", return_value="old"))

    def results(self):
        return release_check.Results(f"{self.directory}/results", self.commit.return_value)

    def part(self, name, status=0, **options):
        script = f"echo {name} >> {self.directory}/started; echo summary of {name}; exit {status}"
        return release_check.Part(name, ["sh", "-c", script], **options)

    def check(self, parts, selected=None):
        """Returns the table of results, and the names of the parts that this run started."""
        started = pathlib.Path(self.directory, "started")
        started.write_text("")
        results = self.results()
        release_check.check(parts, selected or [part.name for part in parts], results)
        return results.table(parts), started.read_text().split()

    def test_a_second_run_on_the_same_commit_repeats_only_the_parts_that_did_not_pass(self):
        parts = [self.part("build"), self.part("broken", status=1), self.part("good")]
        table, started = self.check(parts)
        self.assertEqual(started, ["build", "broken", "good"])
        self.assertRegex(table, r"\| broken \| FAILED \|.*\| summary of broken \|")
        self.assertEqual(self.check(parts)[1], ["build", "broken"])

    def test_the_binary_is_built_only_if_a_pending_part_needs_the_binary(self):
        parts = [self.part("build"), self.part("broker"), self.part("seeds", needs_binary=False)]
        self.assertEqual(self.check(parts, selected=["seeds"])[1], ["seeds"])
        self.assertEqual(self.check(parts)[1], ["build", "broker"])
        self.assertEqual(self.check(parts)[1], [])

    def test_a_result_does_not_count_for_another_commit(self):
        parts = [self.part("build"), self.part("broker"), self.part("seeds")]
        self.check(parts)
        self.commit.return_value = "new"
        table, started = self.check(parts, selected=["seeds"])
        self.assertEqual(started, ["build", "seeds"])
        self.assertIn("| broker | passed | old |", table)
        self.assertIn("| seeds | passed | new |", table)
        self.assertFalse(self.results().has_passed("broker"))

    def test_a_part_has_no_result_if_the_files_change_while_the_part_runs(self):
        results = self.results()
        self.commit.return_value = None
        with self.assertRaisesRegex(SystemExit, "The files changed during the part build"):
            release_check.check([self.part("build")], ["build"], results)
        self.assertFalse(results.has_passed("build"))

    def test_the_table_shows_unselected_and_impossible_parts_as_not_run(self):
        parts = [self.part("build"), self.part("unselected"), self.part("impossible", obstacle=lambda: "needs root")]
        table, started = self.check(parts, selected=["impossible"])
        self.assertEqual(started, ["build"])
        self.assertIn("| unselected | not run |", table)
        self.assertIn("| impossible | not run | old |  | needs root |", table)

    def test_overlapping_runs_keep_each_others_results(self):
        names = [f"part-{number}" for number in range(100)]
        runs = [self.results() for _ in range(4)]

        def record(number):
            runs[number % len(runs)].record(names[number], "passed", 1, "")

        with concurrent.futures.ThreadPoolExecutor(len(runs)) as pool:
            list(pool.map(record, range(len(names))))
        for run in runs:
            self.assertEqual([name for name in names if not run.has_passed(name)], [])

    def test_no_part_runs_after_the_build_has_failed(self):
        self.assertEqual(self.check([self.part("build", status=1), self.part("good")])[1], ["build"])


class MutantBuilds(unittest.TestCase):
    SOURCE = """
        public struct Counter { var count = 1 }
        public func limit() -> Int { 2 }
        @inlinable public func step() -> Int { 3 }
        """

    def setUp(self):
        work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.tree, self.mutated = work / "tree", work / "mutated"
        self.enterContext(unittest.mock.patch.multiple(mutants, TREE=self.tree, MUTATED=self.mutated))
        self.tree.mkdir()
        self.mutated.mkdir()
        (self.tree / "Counter.swift").write_text(self.SOURCE)
        (self.tree / "sources").write_text(str(self.tree / "Counter.swift"))
        self.command = [
            *("swiftc", "-module-name", "Counting", "-parse-as-library", "-whole-module-optimization", "-O"),
            *("-disable-cmo", "-emit-module", "-emit-module-path", str(self.tree / "Counting.swiftmodule")),
            *("-c", f"@{self.tree / 'sources'}"),
        ]
        subprocess.run(self.command, cwd=self.tree, check=True)

    def compile(self, old, new):
        (self.mutated / "Counter.swift").write_text(self.SOURCE.replace(old, new))
        return mutants.Builder([]).compile(self.command)

    def test_a_changed_function_body_is_compiled_without_changing_the_base_build(self):
        before = {path: path.stat().st_mtime_ns for path in self.tree.iterdir()}
        self.assertNotEqual(self.compile("{ 2 }", "{ 4 }").read_bytes(), self.compile("{ 2 }", "{ 5 }").read_bytes())
        self.assertEqual({path: path.stat().st_mtime_ns for path in self.tree.iterdir()}, before)

    def test_a_mutant_that_adds_a_private_stored_property_is_rejected(self):
        with self.assertRaisesRegex(mutants.Failure, "changes a declaration or inlinable code of Counting"):
            self.compile("var count = 1", "var count = 1; private var extra = 0")

    def test_a_mutant_that_changes_an_inlinable_function_is_rejected(self):
        with self.assertRaisesRegex(mutants.Failure, "changes a declaration or inlinable code of Counting"):
            self.compile("{ 3 }", "{ 4 }")


class IncrementalBuilds(unittest.TestCase):
    def targets(self, **environment):
        """Returns the targets of the package by name."""
        scratch = self.enterContext(tempfile.TemporaryDirectory())
        command = ["swift", "package", "--scratch-path", scratch, "dump-package"]
        manifest = subprocess.check_output(command, cwd=ROOT, env={**os.environ, **environment})
        return {target["name"]: target for target in json.loads(manifest)["targets"]}

    def test_every_target_depends_directly_on_all_swift_modules_that_it_can_import(self):
        """SwiftPM does not recompile a target after a change to an indirect dependency."""
        targets = self.targets().values()
        modules = {
            target["name"]
            for target in targets
            if target["type"] == "regular" and any(setting["tool"] == "swift" for setting in target["settings"])
        }
        uses = {target["name"]: {each["byName"][0] for each in target["dependencies"]} & modules for target in targets}
        self.assertIn("_MartletBytes", uses["martlet"])
        for name, direct in uses.items():
            for dependency in direct:
                self.assertLessEqual(uses[dependency], direct, f"{name} uses {dependency}")

    def test_a_selection_of_targets_omits_the_other_targets_and_changes_no_compiler_setting(self):
        """A different setting would recompile a module whenever a developer switches between the tiers."""
        complete, selected = self.targets(), self.targets(MARTLET_TARGETS="martlet,RaftTests")
        self.assertEqual(selected, {name: complete[name] for name in selected})
        outside_sources = {name for name, target in selected.items() if not target["path"].startswith("Sources/")}
        self.assertEqual(outside_sources, {"RaftTests", "_MartletTestSupport"})
        self.assertLessEqual({"martlet", "_MartletBytes", "wire-generator"}, selected.keys())
        self.assertEqual({"simulate", "MartletStreams"} & selected.keys(), set())

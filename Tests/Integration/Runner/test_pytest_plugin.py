"""Tests the guarantees of the pytest plug-in, by running pytest on small sample modules."""

import contextlib
import io
import os
import pathlib
import sys
import tempfile
import textwrap
import unittest
import unittest.mock

import jobs
import scheduler
import stages
from support import ROOT

IMPORTS = "import os, pathlib, socket, subprocess, sys, time, unittest, weakref\n"


class Plugin(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(contextlib.chdir(self.directory))
        self.output = self.enterContext(contextlib.redirect_stdout(io.StringIO()))
        self.enterContext(unittest.mock.patch.object(jobs, "PYTHON", sys.executable))
        # The sample modules use the project's configuration, but their IDs are relative to their own directory.
        options = f"--config-file={ROOT}/.pytest.ini --rootdir={self.directory} -p no:cacheprovider"
        self.enterContext(unittest.mock.patch.dict(os.environ, PYTEST_ADDOPTS=options))

    def run_modules(self, *arguments, folder=".", **modules):
        """Runs the modules in one worker, and returns the job. Each module is the body of the class `Sample`."""
        for name, body in modules.items():
            body = textwrap.indent(textwrap.dedent(body), "    ")
            pathlib.Path(folder, f"{name}.py").write_text(f"{IMPORTS}class Sample(unittest.TestCase):\n{body}")
        job = jobs.ProcessTests("sample", "martlet", [".", *arguments], workers=1)
        scheduler.run([job])
        return job

    def test_a_module_leaves_no_process_client_or_environment_variable_to_the_next_module(self):
        job = self.run_modules(
            test_first="""
                @classmethod
                def setUpClass(cls):
                    cls.client = socket.socket()
                    sys.client = weakref.ref(cls.client)
                def test_a(self):
                    self.cycle, sys.instance = self, weakref.ref(self)
                    os.environ["LEFTOVER"] = "1"
                    subprocess.run("setsid flock lock sh -c 'touch locked; sleep 600' &", shell=True)
                    while not os.path.exists("locked"):
                        time.sleep(0.01)
                    self.fail()
                def test_b(self):
                    self.assertIsNone(sys.instance())
                    sys.instance = weakref.ref(self)
                def test_c(self):
                    self.assertIsNone(sys.instance())
                """,
            test_second="""
                def test_a(self):
                    self.assertIsNone(sys.client())
                    self.assertNotIn("LEFTOVER", os.environ)
                    subprocess.run(["flock", "--wait", "30", "lock", "true"], check=True)
                """,
        )
        self.assertEqual((job.count, list(job.failures)), (4, ["test_first.py::Sample::test_a"]), job.output())

    def test_a_stuck_test_fails_without_a_rerun_and_the_remaining_tests_run(self):
        job = self.run_modules(
            "--time-limit=5", test_stuck="def test_a(self): time.sleep(600)\ndef test_b(self): open('ran', 'w').close()"
        )
        self.assertEqual((list(job.failures), job.may_rerun), (["test_stuck.py::Sample::test_a"], False), job.output())
        self.assertTrue(os.path.exists("ran"))
        self.assertRegex(job.failures["test_stuck.py::Sample::test_a"], r'test_stuck.py", line \d+ in test_a')

    def test_a_failed_subtest_that_passes_when_rerun_is_flaky(self):
        job = self.run_modules(
            test_flaky="""
                def test_a(self):
                    with self.subTest(value=object()):
                        self.assertTrue(os.path.exists("second run"), "the cause")
                """
        )
        self.assertRegex(self.output.getvalue(), r"(?s)FAILED  test_flaky.py::Sample::test_a\n.*the cause.*processor s")
        pathlib.Path("second run").touch()
        stages.rerun_failures([job])
        self.assertEqual(job.status, "FLAKY", self.output.getvalue())

    def test_a_crash_is_never_rerun(self):
        job = self.run_modules(test_crash="def test_a(self): assert os.path.exists('second run'), 'node exited -11'")
        pathlib.Path("second run").touch()
        stages.rerun_failures([job])
        self.assertEqual(job.status, "FAILED")

    def test_a_skipped_test_is_reported_with_its_reason(self):
        job = self.run_modules(test_skip='def test_a(self): pass\ndef test_b(self): self.skipTest("the reason")')
        self.assertEqual((job.status, job.count, job.skipped), ("ok", 1, ["test_skip.py::Sample::test_b: the reason"]))

    def test_a_test_for_another_server_version_counts_neither_as_run_nor_as_skipped(self):
        job = self.run_modules(test_old='def test_a(self): pass\ndef test_b(self): import pytest; pytest.xfail("old")')
        self.assertEqual((job.status, job.count, job.skipped), ("ok", 1, []))

    def test_a_tier_runs_and_reruns_only_its_own_tests_and_imports_no_other_module(self):
        folder = pathlib.Path("Tests/Integration/Area")
        folder.mkdir(parents=True)
        pathlib.Path("Tests/tiers.toml").write_text(
            f'[sample]\npaths = ["{folder}"]\ncore = ["Area/test_mixed.py"]\nci = ["Area/test_mixed.py::Sample::test_b"]'
        )
        job = self.run_modules(
            "--tier=core",
            folder=folder,
            test_mixed="""
                @classmethod
                def setUpClass(cls): assert os.path.exists("second run")
                def test_a(self): pass
                def test_b(self): self.fail()
                """,
            test_omitted="raise RuntimeError",
        )
        self.assertEqual((job.count, list(job.failures)), (1, [f"{folder}/test_mixed.py::Sample"]), job.output())
        pathlib.Path("second run").touch()
        stages.rerun_failures([job])
        self.assertEqual(job.status, "FLAKY", self.output.getvalue())

"""Tests MartletClient as a dependency of another package."""

import glob
import os
import shutil
import subprocess
import tempfile
import unittest

from support.clients.swift_client import SETTINGS
from support.cluster import ROOT, Cluster

BUILD_TIMEOUT = 1800


class ExamplePackage(unittest.TestCase):
    def call(self, directory, *command):
        done = subprocess.run(command, cwd=directory, capture_output=True, text=True, timeout=BUILD_TIMEOUT)
        self.assertEqual(done.returncode, 0, f"{' '.join(command)}\n{done.stdout[-4000:]}{done.stderr[-4000:]}")
        return done.stdout

    def tagged_copy(self, directory):
        """Commits the working tree's package to a new repository, tags it, and returns its URL."""
        copy = os.path.join(directory, "martlet")
        for folder in "Sources", "Tests", "docs/examples/streams", "docs/examples/connect-worker/CounterWorker":
            shutil.copytree(os.path.join(ROOT, folder), os.path.join(copy, folder))
        shutil.copy(os.path.join(ROOT, "Package.swift"), copy)
        identity = ["-c", "user.name=Test", "-c", "user.email=test@example.com"]
        for arguments in ["init"], ["add", "."], ["commit", "--no-verify", "-m", "Release"], ["tag", "0.1.0"]:
            self.call(copy, "git", *identity, *arguments)
        return f"file://{copy}"

    def test_the_example_package_runs_when_built_against_only_the_client_of_a_version_tag(self):
        with tempfile.TemporaryDirectory(prefix="martlet-example-") as directory:
            example = os.path.join(directory, "example")
            shutil.copytree(
                os.path.join(ROOT, "docs", "examples", "swift"), example, ignore=shutil.ignore_patterns(".build")
            )
            with open(os.path.join(example, "Package.swift"), "r+") as manifest:
                text, local = manifest.read(), '.package(name: "martlet", path: "../../..")'
                self.assertIn(local, text)
                manifest.seek(0)
                manifest.truncate()
                manifest.write(text.replace(local, f'.package(url: "{self.tagged_copy(directory)}", from: "0.1.0")'))
            # These options shorten the build, and do not change which modules SwiftPM resolves and compiles.
            whole_module = "-whole-module-optimization", "-no-emit-module-separately-wmo", "-num-threads", "1"
            flags = [word for flag in whole_module for word in ("-Xswiftc", flag)]
            self.call(example, "swift", "build", "--disable-index-store", "-debug-info-format", "none", *flags)

            objects = glob.glob(os.path.join(example, ".build", "*", "debug", "*.build", "**", "*.o"), recursive=True)
            compiled = {
                part.removesuffix(".build").removeprefix("_Martlet").lstrip("_")
                for path in objects
                for part in path.split(os.sep)
                if part.endswith(".build")
            }
            self.assertLessEqual({"MartletClient", "ClientCore", "Model", "ClientRuntime"}, compiled)
            for layer in "Server", "StateMachines", "Tools", "Simulation":
                self.assertEqual(compiled & set(os.listdir(os.path.join(ROOT, "Sources", layer))), set())
            self.assertNotIn("LogStorage", compiled)

            with Cluster(1, **SETTINGS) as cluster:
                cluster.start()
                output = self.call(example, os.path.join(example, ".build", "debug", "shop"), cluster.bootstrap)
            self.assertEqual(output, "ann ordered 2 x tea\nbob ordered 1 x coffee\n")

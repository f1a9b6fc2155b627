"""Runs the commands of the README and of the first guides, except for ports and directories, and checks the results."""

import glob
import os
import re
import shutil
import signal
import subprocess
import unittest
import urllib.error
import urllib.request

from support.cluster import BINARY, ROOT
from support.pages import BASE, LIMIT, Page, blocks, on_our_ports

# The pages whose commands build Martlet or run its tests and benchmarks. These commands are checked, but not run.
TESTING_PAGES = [
    "README.md",
    "docs/testing.md",
    "docs/performance.md",
    "Tests/Fuzz/README.md",
    "Tests/Interop/README.md",
    "Tests/Mutants/README.md",
]


class Pages(unittest.TestCase):
    def test_every_documentation_page_with_commands_is_run_by_a_test(self):
        pages = ["README.md"] + [
            os.path.relpath(path, ROOT) for path in glob.glob(os.path.join(ROOT, "docs", "**", "*.md"), recursive=True)
        ]
        tests = ""
        modules = glob.glob(os.path.join(ROOT, "Tests", "Integration", "*", "test_*.py"))
        for path in [*modules, os.path.join(ROOT, "Tests", "Kubernetes", "test_chart.py")]:
            with open(path) as file:
                tests += file.read()
        for page in pages:
            if blocks(page):
                self.assertTrue(f'"{page}"' in tests, f"run the commands of {page}, or mark them as not run")


class Readme(Page):
    def plan(self, target):
        """Returns the output of `make --dry-run`, without the variables of an enclosing make invocation."""
        own = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
        return subprocess.run(
            ["make", "--dry-run", target], cwd=ROOT, env=own, capture_output=True, text=True, check=True, timeout=LIMIT
        ).stdout

    def test_readme_commands_start_a_cluster_with_martlet_up_and_run_the_tests(self):
        (block,) = blocks("README.md")["Build and test"]
        self.assertEqual(re.findall(r"(?m)^(.+?) *#", block), ["make cluster", "make test"])
        self.assertEqual(self.plan("cluster").splitlines()[-1], ".build/quick/martlet up")
        self.assertIn("Tests/Runner/stages.py", self.plan("test"))

    def test_every_documented_make_target_exists(self):
        for page in TESTING_PAGES:
            targets = re.findall(r"(?m)^make ([\w-]+)", "\n".join(sum(blocks(page).values(), [])))
            self.assertNotEqual(targets, [], page)
            for target in set(targets):
                self.assertNotEqual(self.plan(target), "")

    def test_every_file_and_test_named_in_the_testing_docs_exists(self):
        commands = "\n".join(command for page in TESTING_PAGES for command in sum(blocks(page).values(), []))
        files = re.findall(r"\bTests/[\w/.]+", commands)
        self.assertLessEqual({"Tests/Mutants/mutants.py"}, set(files))
        for file in files:
            self.assertTrue(os.path.exists(os.path.join(ROOT, file)), file)
        tests = re.findall(r"\b(Tests/[\w/]+\.py)::(\w+)::(test_\w+)", commands)
        self.assertGreaterEqual(len(tests), 1)
        for path, suite, test in tests:
            with open(os.path.join(ROOT, path)) as file:
                self.assertRegex(file.read(), rf"(?s)class {suite}\(.*def {test}\(")


class BuildProfile(unittest.TestCase):
    def test_the_version_names_the_profile_of_the_build_directory(self):
        printed = subprocess.run([BINARY, "version"], capture_output=True, text=True, check=True, timeout=LIMIT).stdout
        # A binary that was copied out of its build directory may have any profile.
        built = re.search(r"/\.build/(?:[\w-]+-linux-gnu/)?(debug|quick|release)/", BINARY)
        profile = built[1] if built else "(debug|quick|release)"
        self.assertRegex(printed, rf"^martlet [\d.]+ \(Kafka [\d.]+\), {profile} profile\n$")


class Quickstart(Page):
    def test_every_command_in_the_quickstart_works(self):
        found = blocks("docs/quickstart.md")
        self.assertEqual(found.pop("Start"), ["martlet up"])
        # The single node needs the cluster's ports, so it has its own test.
        del found["Start a single node"]
        process = self.up(BASE, directory="martlet-data")
        printed = {}
        for heading, scripts in found.items():
            for script in scripts:
                printed[heading] = printed.get(heading, "") + self.shell(self.path + on_our_ports(script))
        self.assertIn("Created topic greetings.", printed["Write and read"])
        self.assertIn("ann\thello\n", printed["Write and read"])
        self.assertRegex(printed["Write and read"], r"readers\s+greetings\s+\d\s")
        self.assertRegex(printed["Look around"], r"Topic: greetings\s.*PartitionCount: 3\s+ReplicationFactor: 3")
        self.assertEqual(len(re.findall(r"Partition: \d+\s+Leader: [123]\s", printed["Look around"])), 3)
        self.assertRegex(printed["Look around"], r"LeaderId:\s+[123]\n")
        self.assertEqual(len(re.findall(r"(?m)\b(?:Leader|Follower)\b\s*$", printed["Look around"])), 3)
        self.assertIn("The replicas of all 3 partitions agree.", printed["Look around"])
        self.assertIn("0 errors", printed["Look around"])
        self.assertIn('"sent":2000,"acked":2000', printed["Break it"])
        self.assertIn("Node 2 is started.", printed["Break it"])
        # Ctrl-C stops the cluster cleanly after the restarted node serves again.
        self.shell(self.path + on_our_ports("martlet topics --bootstrap-server localhost:9093 --list"))
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.wait(LIMIT), 0)

    def test_quickstart_commands_start_a_single_node_manually(self):
        (block,) = blocks("docs/quickstart.md")["Start a single node"]
        self.assertTrue(block.splitlines()[-1].startswith("martlet server-start "))
        os.makedirs(os.path.join(self.directory, "cluster-configs"))
        with open(os.path.join(ROOT, "cluster-configs", "single.properties")) as file:
            config = on_our_ports(file.read())
        self.assertRegex(config, r"(?m)^log\.dirs=\$\{martlet\.data\}/[^/]+$", "a user who is not root can create it")
        config, count = re.subn(r"(?m)^log\.dirs=.*$", "log.dirs=data", config)
        self.assertEqual(count, 1)
        with open(os.path.join(self.directory, "cluster-configs", "single.properties"), "w") as file:
            file.write(config)
        script = "export PATH=$PWD/.build/quick:$PATH\n" + block
        process, output = self.background(["bash", "-euo", "pipefail", "-c", script])

        def responses(path):
            try:
                with urllib.request.urlopen(f"http://127.0.0.1:{BASE + 552}{path}", timeout=1) as response:
                    return response.status == 200 and response.read()
            except (urllib.error.URLError, OSError):
                return False

        self.wait_for("readiness", process, output, lambda: responses("/ready") is not False)
        self.assertIn(b"# TYPE ", responses("/metrics"))


class FromKafka(Page):
    def test_every_command_in_the_kafka_migration_guide_works(self):
        found = blocks("docs/from-kafka.md")
        old, new = BASE, BASE + 20
        self.up(old, "--nodes", "1")
        self.up(new, "--nodes", "1")

        def shell(script):
            script = script.replace("localhost:29092", f"localhost:{new}")
            return self.shell(self.path + script.replace("localhost:9092", f"localhost:{old}"))

        shutil.copy(os.path.join(self.directory, f"up-{old}", "node-1", "server.properties"), self.directory)
        shell(
            "martlet topics --bootstrap-server localhost:9092 --create --topic orders "
            "--partitions 1 --replication-factor 1"
        )
        shell(
            "printf 'a\\t1\\nb\\t2\\n' | martlet console-producer --bootstrap-server "
            "localhost:9092 --topic orders --reader-property parse.key=true"
        )
        (before,) = found["Check the cluster"]
        # Accept exit status 2, because replacing a single node causes downtime.
        self.assertIn("0 errors", shell(before + " || [ $? -eq 2 ]"))
        (status,) = found["Replace the nodes"]
        self.assertIn("It is safe to stop any one node now.", shell(status + " --accept-downtime"))
        *move, after = found["Moving topics"]
        printed = "".join(shell(script) for script in move)
        self.assertIn("Created topic orders.", printed)
        self.assertIn("orders:0:2\n", printed)
        self.assertRegex(printed, r"billing\s+orders\s+0\s+0")
        # Accept exit status 2, because a quorum with one controller causes a warning.
        self.assertIn("agree on offsets 0 to 1", shell(after + " || [ $? -eq 2 ]"))


if __name__ == "__main__":
    unittest.main(verbosity=2)

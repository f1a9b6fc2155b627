"""`martlet up` as a failover playground, and the start of a node in an installed tree."""

import contextlib
import os
import pty
import re
import select
import shutil
import signal
import subprocess
import termios
import time
import unittest

import pytest

from support.cluster import BINARY, ROOT, run
from support.pages import BASE, LIMIT, Page, on_our_ports

pytestmark = pytest.mark.deferrable


SERVER = ["--bootstrap-server", f"localhost:{BASE}"]


class Playground(Page):
    def printed(self, process, pattern):
        """Waits until the background process has printed `pattern`, and returns the match."""
        output = os.path.join(self.directory, "output")

        def search():
            with open(output) as file:
                return re.search(pattern, file.read())

        self.wait_for(pattern, process, output, search)
        return search()

    def test_a_killed_node_restarts_with_the_command_that_martlet_up_prints_and_regains_leadership(self):
        process = self.up(BASE, directory="my data")
        self.printed(process, r"(?m)^\d +localhost:\d+ +\d+ +up, controller ")
        self.printed(process, rf"export MARTLET_BOOTSTRAP_SERVER=localhost:{BASE},localhost:{BASE + 1},")
        self.printed(process, rf"Web console, on any node: http://localhost:{BASE + 552} ")
        run("topics", *SERVER, "--create", "--topic", "t", "--replica-assignment", "2:3:1")
        self.printed(process, r"leader 2 \(new\): t-0")
        os.kill(int(self.printed(process, r"(?m)^2 +localhost:\d+ +(\d+) ")[1]), signal.SIGKILL)
        self.printed(process, r"leader 2 -> [13]: t-0")
        restart = self.printed(process, r"node 2 was killed\. To restart it, run: (.*)")[1]
        self.shell("cd /\n" + restart)
        self.printed(process, r"leader [13] -> 2 \(preferred\): t-0")

        kill = self.printed(process, r"Kill node N: +(.*) N\n")[1]
        self.shell(f"{kill} 1\n{kill} 3")
        self.printed(process, "quorum lost")
        self.shell(f"{kill} 2\n{restart}")
        process.send_signal(signal.SIGINT)
        process.send_signal(signal.SIGTERM)
        process.wait(LIMIT)
        with self.assertRaises(ProcessLookupError, msg="the restarted node is stopped too"):
            os.killpg(process.pid, 0)

    def test_martlet_up_prints_the_commands_to_stop_orphaned_nodes_and_restart_the_cluster(self):
        directory = os.path.join(self.directory, "data")
        process = self.up(BASE, "--nodes", "1", directory=directory)
        node = self.printed(process, r"(?m)^1 +localhost:\d+ +(\d+) ")[1]
        process.kill()
        process.wait()
        layout = f"--nodes 1 --base-port {BASE}"
        self.assertIn(f"with: kill {node}\n", run("up", "--dir", directory, *layout.split(), check=False).stderr)
        failed = run("up", "--dir", directory, "--start", "1", check=False)
        self.assertIn(f"with: kill {node}\n", failed.stderr)
        self.assertIn(f"martlet up --dir {directory} {layout}\n", failed.stderr)

    def test_martlet_up_kill_fails_for_a_node_that_was_started_manually(self):
        self.up(BASE, "--nodes", "1", directory="data")
        directory = os.path.join(self.directory, "data")
        run("up", "--dir", directory, "--kill", "1")
        node = subprocess.Popen(
            [BINARY, "server-start", "data/node-1/server.properties"],
            cwd=self.directory,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        self.addCleanup(node.wait)
        self.addCleanup(node.kill)
        run("topics", *SERVER, "--list")
        failed = run("up", "--dir", directory, "--kill", "1", check=False)
        self.assertEqual((failed.returncode, failed.stdout), (1, ""))
        self.assertIn("Node 1 is still running", failed.stderr)

    def test_martlet_up_restarts_a_node_on_a_key_press_and_keeps_data_when_its_directory_is_moved(self):
        terminal, follower = pty.openpty()
        for descriptor in terminal, follower:
            self.addCleanup(os.close, descriptor)
        mode = termios.tcgetattr(follower)
        process = subprocess.Popen(
            ["setsid", "--ctty", BINARY, "up", "--nodes", "1", "--base-port", str(BASE), "--dir", "first"],
            stdin=follower,
            stdout=follower,
            stderr=follower,
            cwd=self.directory,
        )
        self.addCleanup(process.wait)
        self.addCleanup(self.kill_group, process.pid)

        def expect(text):
            seen, deadline = "", time.monotonic() + LIMIT
            while text not in seen:
                self.assertLess(time.monotonic(), deadline, seen)
                if select.select([terminal], [], [], 1)[0]:
                    seen += os.read(terminal, 4096).decode()

        expect("Keys: 1 kill or restart")
        run("topics", *SERVER, "--create", "--topic", "kept")
        os.write(terminal, b"1")
        expect("To restart it, press 1")
        os.write(terminal, b"1")
        expect("controller is now node 1")
        os.write(terminal, b"\x03")
        self.assertEqual(process.wait(LIMIT), 0)
        self.assertEqual(termios.tcgetattr(follower), mode)

        shutil.move(os.path.join(self.directory, "first"), os.path.join(self.directory, "second"))
        self.up(BASE, "--nodes", "1", directory="second")
        self.assertEqual(run("topics", *SERVER, "--list").stdout, "kept\n")

    @staticmethod
    def kill_group(group):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(group, signal.SIGKILL)

    def test_server_start_works_in_an_installed_tree_with_and_without_formatting(self):
        own = {name: value for name, value in os.environ.items() if not name.startswith("MAKE")}
        subprocess.run(
            ["make", "--silent", "install-files", f"INSTALLED={BINARY}", f"PREFIX={self.directory}"],
            cwd=ROOT,
            env=own,
            check=True,
            timeout=LIMIT,
            capture_output=True,
        )
        config = os.path.join(self.directory, "config", "server.properties")
        with open(config) as file:
            text = on_our_ports(file.read()).replace("/tmp/martlet-combined-logs", "data")
        with open(config, "w") as file:
            file.write(text)
        start = ["bin/kafka-server-start.sh", "config/server.properties"]

        def cluster_id():
            process, _ = self.background(start)
            self.printed(process, "started")
            shown = run("cluster", "cluster-id", *SERVER).stdout
            process.terminate()
            self.assertEqual(process.wait(LIMIT), 0)
            return shown.split()[-1]

        self.assertEqual(cluster_id(), cluster_id(), "a restart does not format again")
        shutil.rmtree(os.path.join(self.directory, "data"))
        peers = f"controller.quorum.bootstrap.servers=localhost:{BASE + 1},localhost:{BASE + 2}"
        rejected = subprocess.run(
            [*start, "--override", peers], cwd=self.directory, capture_output=True, text=True, timeout=LIMIT
        )
        self.assertEqual(rejected.returncode, 1)
        self.assertIn("requires a node that is the only controller", rejected.stderr)
        chosen = self.shell("bin/kafka-storage.sh random-uuid").strip()
        self.shell(f"bin/kafka-storage.sh format --standalone -t {chosen} -c config/server.properties")
        self.assertEqual(cluster_id(), chosen)


if __name__ == "__main__":
    unittest.main(verbosity=2)

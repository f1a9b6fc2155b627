"""The README's walkthrough with docker/compose.yaml, and failover under Go clients on the host."""

import glob
import json
import os
import re
import subprocess
import tempfile
import threading
import urllib.request

from engine import HERE, IMAGE, ROOT, ComposeTest, compose_commands, run

BROKERS = ["kafka-1", "kafka-2", "kafka-3"]


def readme_commands():
    """The `docker compose` commands of the README, in order."""
    with open(os.path.join(ROOT, "README.md")) as file:
        return re.findall(r"(?m)^docker compose (.*?)(?: +#.*)?$", file.read())


def documented_scripts(page, heading):
    """Returns the blocks of commands in a section of a page in docs/operations."""
    with open(os.path.join(ROOT, "docs", "operations", page)) as file:
        section = file.read().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(r"(?s)```sh\n(.*?)```", section)


class Walkthrough(ComposeTest):
    def walk(self, command):
        up, create, produce, kill, describe, consume, start, down = [line.split() for line in readme_commands()]
        self.assertEqual((up, down), (["up", "--wait"], ["down", "-v"]))

        def typed(words, *more, **options):
            # The test has no terminal, which docker-compose 1 requires without -T.
            return self.compose(words[0], "-T", *words[1:], *more, timeout=45, **options).stdout

        self.up(command=command)
        # docker-compose 1 lacks --wait, so its users do not wait for the health checks.
        if command == "docker compose":
            self.compose(*up)
        self.assertIn("Created topic t.", typed(create))
        typed(produce, input="one\ntwo\n")
        self.assertEqual(sorted(typed(consume, "--max-messages", "2").split()), ["one", "two"])

        self.compose(*kill)
        self.wait_for("new leaders", lambda: len(re.findall(r"Leader: [13]\s", typed(describe))) == 3)
        typed(produce, input="three\n")
        self.assertEqual(sorted(typed(consume, "--max-messages", "3").split()), ["one", "three", "two"])
        self.compose(*start)
        self.wait_for("a full ISR", lambda: len(re.findall(r"Isr: \d,\d,\d", typed(describe))) == 3)

    def test_readme_commands_work_with_each_installed_docker_compose(self):
        for command in compose_commands():
            with self.subTest(command):
                self.walk(command)
            self.doCleanups()

    def test_separate_controllers_and_brokers_form_one_cluster(self):
        self.up(os.path.join(ROOT, "docker", "compose.isolated.yaml"))
        self.wait_until("healthy", "controller-1", *BROKERS)
        self.execute("kafka-1", "cub kafka-ready -b localhost:9092 3 30")

    def test_failover_demo_script_loses_no_records(self):
        self.assertIn("No records were lost", run(os.path.join(ROOT, "docker", "failover-demo.sh"), timeout=400).stdout)


class Backup(ComposeTest):
    def test_the_documented_commands_restore_the_cluster_from_the_backup_service(self):
        start, restore = documented_scripts("backup-deployments.md", "Docker Compose")
        self.up(COMPOSE_FILE=re.search(r"COMPOSE_FILE=(\S+)", start)[1])
        self.wait_until("healthy", *BROKERS)
        topic = "--bootstrap-server localhost:9092 --topic t"
        self.execute("kafka-1", f"martlet topics {topic} --create; echo kept | martlet console-producer {topic}")

        def listing():
            done = self.execute("backup", 'martlet backup list --from "$BACKUP_URL" --json', check=False)
            return json.loads(done.stdout or "{}")

        self.wait_for(
            "a point", lambda: any(each["topic"] == "t" and each["offsets"] for each in listing().get("contents", []))
        )
        script = restore.replace("docker compose", " ".join(self.command))
        # A reader's shell continues after an error. Without a valid time, the commands must leave the cluster running.
        for choice in {}, {"time": "2001-01-01T00:00:00Z"}:
            refused = run("bash", "-c", script, cwd=ROOT, env=self.environment | choice, timeout=600, check=False)
            self.assertNotEqual(refused.returncode, 0)
            kept = self.execute("kafka-1", f"martlet console-consumer {topic} --from-beginning --max-messages 1")
            self.assertEqual(kept.stdout.split(), ["kept"])
        run("bash", "-euc", script, cwd=ROOT, env=self.environment | {"time": listing()["newest"]}, timeout=600)
        self.wait_until("healthy", *BROKERS)
        consumed = self.execute("kafka-2", f"martlet console-consumer {topic} --from-beginning --max-messages 1")
        self.assertEqual(consumed.stdout.split(), ["kept"])
        self.wait_for("a point of the restored cluster", listing)


class DeclaredResources(ComposeTest):
    def test_the_documented_command_applies_a_directory_and_changes_partitions_only_with_consent(self):
        (script,) = documented_scripts("declared-resources.md", "Apply the files to a local cluster")
        directory = self.enterContext(tempfile.TemporaryDirectory())
        # The container has another user ID than this process.
        os.chmod(directory, 0o755)

        def apply(partitions, *flags):
            topic = {"apiVersion": "kafka.strimzi.io/v1", "kind": "KafkaTopic", "metadata": {"name": "t"}}
            with open(os.path.join(directory, "topic.yaml"), "w") as file:
                json.dump(topic | {"spec": {"partitions": partitions}}, file)
            run_command, *arguments = script.removeprefix("docker compose").split()
            return self.compose(run_command, "-T", *arguments, *flags, check=False)

        def partition_count():
            described = self.execute("kafka-1", "martlet topics --bootstrap-server localhost:9092 --describe --topic t")
            return described.stdout.count("Partition: ")

        self.up(MARTLET_RESOURCES=directory)
        self.assertIn("applied: create topic t", apply(1).stdout)
        self.assertEqual(apply(1, "--dry-run").returncode, 0)
        self.assertNotEqual(apply(2).returncode, 0)
        self.assertEqual(partition_count(), 1)
        self.assertEqual(apply(2, "--yes").returncode, 0)
        self.wait_for("the second partition", lambda: partition_count() == 2)


class TwoSites(ComposeTest):
    def test_the_tutorial_fails_over_to_the_second_site(self):
        start, kill = documented_scripts("two-sites.md", "With Docker Compose")
        write, watch, fail_over = (
            "".join(documented_scripts("two-sites.md", heading))
            for heading in ("Write to site a", "Watch site b", "Fail over")
        )
        self.select(COMPOSE_FILE=re.search(r"COMPOSE_FILE=(\S+)", start)[1])
        script = "".join([start, write, watch, kill, fail_over]).replace("docker compose", " ".join(self.command))
        script = script.replace("--network host martlet", f"--network host {IMAGE}")
        output = run("bash", "-euc", script, cwd=ROOT, env=self.environment, timeout=600).stdout
        self.assertRegex(output, r"dr +\d+ MIRRORING")
        self.assertIn("The topics are writable.", output)
        self.assertEqual(output.splitlines()[-2:], ["third", "fourth"])
        self.assertEqual(self.states("mirror"), ["exited 0"])


class Platform(ComposeTest):
    def request(self, port, path, body=None):
        """Returns the body of the response from a published port, or an empty string if the request fails."""
        request = urllib.request.Request(
            f"http://localhost:{port}{path}", body and json.dumps(body).encode(), {"Content-Type": "application/json"}
        )
        try:
            with urllib.request.urlopen(request, timeout=30) as response:
                return response.read().decode()
        except OSError:
            return ""

    def test_the_image_has_every_library_that_is_loaded_on_first_use(self):
        names = set()
        for path in glob.glob(os.path.join(ROOT, "Sources", "System", "*", "*.c*")):
            with open(path) as file:
                names.update(re.findall(r'"(lib\w+\.so\.\d+)"', file.read()))
        self.assertIn("libmicrohttpd.so.12", names)
        installed = run("docker", "run", "--rm", IMAGE, "/sbin/ldconfig", "-p").stdout.split()
        self.assertEqual(names.difference(installed), set())

    def test_the_console_and_the_registry_serve_the_host_also_without_the_first_node(self):
        self.up()
        self.wait_until("healthy", *BROKERS)
        self.assertIn("consoleAvailable url=http://localhost:9644", self.logs("kafka-1"))
        self.assertIn("<title>", self.request(9644, "/"))
        self.wait_for("the first schema", lambda: self.request(8081, "/subjects/a/versions", {"schema": '"int"'}))
        self.compose("kill", "kafka-1")
        self.wait_for("the second schema", lambda: self.request(8084, "/subjects/b/versions", {"schema": '"long"'}))
        self.wait_for("both subjects", lambda: self.request(8085, "/subjects") == '["a","b"]')
        for port in 9645, 9646:
            self.wait_for("the console's topics", lambda: "_schemas" in self.request(port, "/api/topics"))

    def test_the_monitoring_profile_scrapes_every_node(self):
        self.up(None, "prometheus", *BROKERS, COMPOSE_PROFILES="monitoring")
        self.wait_for("three targets", lambda: self.request(9090, "/api/v1/query?query=up==1").count("kafka-") == 3)
        self.assertIn("MartletNodeDown", self.request(9090, "/api/v1/rules"))


class TieredStorage(ComposeTest):
    """The walkthrough of docs/operations/tiered-storage.md with docker/compose.tiered.yaml. The test pulls SeaweedFS."""

    def martlet(self, tool, options):
        return self.execute("kafka-1", f"martlet {tool} --bootstrap-server localhost:9092 {options}").stdout

    def test_records_that_exist_only_in_the_bucket_are_consumed_and_verified(self):
        files = [os.path.join(ROOT, "docker", name) for name in ("compose.yaml", "compose.tiered.yaml")]
        self.up(COMPOSE_FILE=os.pathsep.join(files))
        self.wait_until("healthy", *BROKERS)
        self.wait_until("exited 0", "create-bucket")
        configs = "--config remote.storage.enable=true --config segment.bytes=1048576 --config local.retention.ms=1000"
        self.martlet("topics", f"--create --topic events --partitions 1 {configs}")
        self.martlet("producer-perf-test", "--topic events --num-records 10000 --record-size 1000 --throughput -1")
        self.wait_for(
            "the deletion of the local segments",
            lambda: self.martlet("get-offsets", "--topic events --time earliest-local").strip() == "events:0:10000",
        )
        consumed = self.martlet("console-consumer", "--topic events --from-beginning --max-messages 10000")
        self.assertEqual(len(consumed.splitlines()), 10_000)
        verification = self.martlet("verify", "--topic events --config /opt/kafka/config/server.properties")
        self.assertIn("The bucket has the remote segments of 1 tiered partition.", verification)


class Failover(ComposeTest):
    @classmethod
    def setUpClass(cls):
        directory = tempfile.TemporaryDirectory(prefix="martlet-docker-")
        cls.addClassCleanup(directory.cleanup)
        cls.program = os.path.join(directory.name, "failover")
        run(
            "go",
            "build",
            "-o",
            cls.program,
            os.path.join(HERE, "failover", "main.go"),
            timeout=600,
            env={**os.environ, "GOPATH": "/usr/share/gocode", "GO111MODULE": "off", "GOFLAGS": ""},
        )

    def start_clients(self, client):
        """Starts the Go program. Returns it, and a function that lists (partition, value, time) for a kind of event."""
        process = self.enterContext(
            subprocess.Popen(
                [self.program, client, "localhost:9092", "t", "3"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=self.enterContext(tempfile.TemporaryFile()),
                text=True,
            )
        )
        lines = []
        reader = threading.Thread(target=lambda: [lines.append(line.split()) for line in process.stdout])
        reader.start()
        self.addCleanup(reader.join)
        self.addCleanup(process.kill)

        def events(kind):
            self.assertIsNone(process.poll(), "the Go program exited")
            return [(int(line[1]), line[2], int(line[3])) for line in lines[:] if line[0] == kind]

        return process, events

    def kill_a_leader(self, client):
        self.up()
        self.wait_until("healthy", *BROKERS)
        topics = "kafka-topics.sh --bootstrap-server localhost:9092 --topic t"
        self.execute("kafka-1", f"{topics} --create --partitions 3 --replication-factor 3")
        process, events = self.start_clients(client)
        self.wait_for("consumed records of all partitions", lambda: len({e[0] for e in events("read")}) == 3)

        # Broker 1 is also the only bootstrap server of the clients.
        affected = int(
            re.search(r"Partition: (\d)\s+Leader: 1\s", self.execute("kafka-1", f"{topics} --describe").stdout)[1]
        )

        def times():
            return [time for partition, _, time in events("acked") if partition == affected]

        first = len(times()) - 1
        self.compose("kill", "kafka-1")
        before = len(times())
        self.wait_for("acknowledgements from the new leader", lambda: len(times()) > before + 100)
        process.stdin.write("stop\n")
        process.stdin.flush()
        self.wait_for("the producer to stop", lambda: events("stopped"))
        acked = {event[:2] for event in events("acked")}
        self.wait_for("every acknowledged record", lambda: acked <= {event[:2] for event in events("read")})

        during = times()[first:]
        gap = max(later - earlier for earlier, later in zip(during, during[1:]))
        print(
            f"\n{client}: {len(acked)} records acknowledged and consumed, {len(events('failed'))} delivery errors; "
            f"the killed leader's partition had no acknowledgement for {gap / 1000:.2f} s",
            flush=True,
        )
        self.compose("start", "kafka-1")
        self.wait_until("healthy", "kafka-1")

    def test_sarama_loses_no_acknowledged_record_when_a_leader_is_killed(self):
        self.kill_a_leader("sarama")

    def test_confluent_kafka_go_loses_no_acknowledged_record_when_a_leader_is_killed(self):
        self.kill_a_leader("confluent")

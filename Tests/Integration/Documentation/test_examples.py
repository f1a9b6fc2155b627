"""Runs the programs in docs/examples as documented, and while a broker is killed.

The orders example is also tested with killed services.
"""

import collections
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.error
import urllib.request

from support.checker import read_all
from support.clients import java_client
from support.cluster import PORT_BASE, ROOT, Cluster, run
from support.pages import BASE, Page, blocks, on_our_ports

EXAMPLES = os.path.join(ROOT, "docs", "examples")
ORDERS = os.path.join(EXAMPLES, "orders")
TOPICS = ("order-events", "inventory-status", "payment-status", "shipping-status", "order-confirmations")
# The timeout in seconds for compiling the example programs.
BUILD_LIMIT = 400
LIMIT = 120


def wait_until(condition, what, limit=LIMIT):
    deadline = time.monotonic() + limit
    while not condition():
        if time.monotonic() > deadline:
            raise AssertionError(f"no {what} after {limit} s")
        time.sleep(0.05)


class GoPrograms:
    """Builds the Go programs once for all tests in this module, using only the Linux distribution's packages."""

    directory = None

    @classmethod
    def build(cls):
        if cls.directory is not None:
            return cls.directory
        for tool, package in (
            ("go", "golang-go"),
            ("/usr/share/gocode/src/github.com/Shopify/sarama", "Sarama"),
            ("/usr/share/gocode/src/github.com/confluentinc", "confluent-kafka-go"),
        ):
            if shutil.which(tool) is None and not os.path.isdir(tool):
                raise unittest.SkipTest(f"{package} is not installed")
        directory = tempfile.mkdtemp(prefix="martlet-examples-")
        unittest.addModuleCleanup(shutil.rmtree, directory, ignore_errors=True)
        os.symlink(os.path.join(ROOT, "docs"), os.path.join(directory, "docs"))
        page = blocks("docs/examples/README.md")["Go"][0]
        orders = blocks("docs/examples/orders/README.md")["Run it"][0]
        # Run the Go commands of the first page, and only the build commands of the orders page.
        script = page + "\n" + orders[orders.index("export GO111MODULE") :]
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            cwd=directory,
            capture_output=True,
            text=True,
            timeout=BUILD_LIMIT,
            env={**os.environ, "GOFLAGS": ""},
        )
        if done.returncode != 0:
            raise AssertionError(done.stdout + done.stderr)
        cls.directory = directory
        return directory


class ExamplePage(Page):
    def setUp(self):
        super().setUp()
        os.symlink(os.path.join(GoPrograms.build(), "bin"), os.path.join(self.directory, "bin"))
        self.path = ""

    def commands(self, found, *headings):
        """Joins the blocks under `headings` into one shell script, without the build commands that have already run."""
        scripts = [script for heading in headings for script in found.pop(heading)]
        lines = "\n".join(scripts).splitlines()
        return on_our_ports(
            "\n".join(line for line in lines if "go build" not in line).replace(
                "for client in confluent-kafka-go sarama; do\ndone\n", ""
            )
        )


class Examples(ExamplePage):
    def test_every_command_in_the_examples_readme_works(self):
        found = blocks("docs/examples/README.md")
        self.up(BASE)
        printed = self.shell(self.commands(found, "Start", "Go", "Python"), timeout=LIMIT)
        # Each producer prints its three records once they are acknowledged. The consumers print 3, 6, 6 and 6 records.
        times = 4 + 1 + 2 + 2 + 2
        if reason := java_client.missing_prerequisite():
            print(f"without Java: {reason}")
            del found["Java"]
        else:
            printed += self.shell(self.commands(found, "Java"), timeout=LIMIT)
            times += 1 + 5
        self.assertEqual(found, {})
        self.assertEqual(printed.count("\tann\thello\n"), times)
        self.assertEqual(printed.count("\tbob\tgood morning\n"), times)
        self.assertRegex(printed, r"readers-a\s+greetings\s+\d\s")


class OrdersPage(ExamplePage):
    def test_every_command_in_the_orders_example_readme_works(self):
        found = blocks("docs/examples/orders/README.md")
        self.up(BASE)
        make, start, send_request = found.pop("Run it")
        self.assertEqual(found, {})
        # Skip the build commands, because the programs are already built.
        self.shell(self.commands({"make": [make.split("export GO111MODULE")[0]]}, "make"))
        servers = ",".join(f"localhost:{BASE + n}" for n in range(3))
        process, output = self.background(
            ["bash", "-euo", "pipefail", "-c", f"export PATH=$PWD/.venv/bin:$PATH\nexec {start}"],
            env={**os.environ, "BOOTSTRAP": servers, "LISTEN": f"127.0.0.1:{BASE + 95}"},
        )
        self.wait_for("order service", process, output, lambda: is_served(BASE + 95))
        printed = self.shell("export PATH=$PWD/.build/quick:$PATH\n" + on_our_ports(send_request))
        self.assertIn('"order": "a-1", "verdict": "confirmed"', printed)
        self.assertIn('"order": "a-2", "verdict": "refused"', printed)
        self.assertRegex(printed, r"confirmations\s+payment-status\s+\d\s")
        # Use SIGTERM, because a background process may have inherited an ignored SIGINT.
        process.terminate()
        process.wait(LIMIT)


def is_served(port):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/ready", timeout=1):
            return True
    except OSError:
        return False


class Clients(unittest.TestCase):
    """Tests each client with a producer and a two-member consumer group while a broker is killed."""

    @classmethod
    def setUpClass(cls):
        programs = os.path.join(GoPrograms.build(), "bin")
        cls.clients = {
            name: ([os.path.join(programs, f"{name}-producer")], [os.path.join(programs, f"{name}-consumer")])
            for name in ("confluent-kafka-go", "sarama")
        }
        for name in ("confluent-kafka-python", "kafka-python"):
            cls.clients[name] = tuple(
                [sys.executable, os.path.join(EXAMPLES, name, f"{program}.py")] for program in ("producer", "consumer")
            )
        if not java_client.missing_prerequisite():
            cls.clients["java"] = tuple(
                java_client.command(os.path.join(EXAMPLES, "java"), program) for program in ("Producer", "Consumer")
            )
        cls.cluster = Cluster(3)
        cls.addClassCleanup(cls.cluster.stop)
        cls.cluster.start()

    def start(self, arguments, output):
        with open(output, "wb") as file, open(output + ".errors", "wb") as errors:
            process = subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=file, stderr=errors)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        self.addCleanup(process.stdin.close)
        return process

    def test_example_consumers_read_every_produced_record_while_a_broker_is_killed(self):
        for number, (name, (producer, consumer)) in enumerate(self.clients.items()):
            with self.subTest(client=name):
                self.run_scenario(name, producer, consumer, self.cluster.nodes[number % 3 + 1])

    def run_scenario(self, topic, producer, consumer, victim):
        count, outputs = 600, [os.path.join(self.cluster.directory, f"{topic}-{n}") for n in range(3)]
        self.cluster.create_topic(topic, 6, 3)
        servers = self.cluster.bootstrap
        readers = [self.start([*consumer, servers, topic, topic], path) for path in outputs[:2]]
        writer = self.start([*producer, servers, topic], outputs[2])
        half = "".join(f"k{n}:v{n}\n" for n in range(count // 2)).encode()
        writer.stdin.write(half)
        writer.stdin.flush()
        if "python" not in topic:
            # The Python producers read standard input in blocks, so they see these lines only after it is closed.
            wait_until(lambda: lines(outputs[0]) + lines(outputs[1]), "record that is read")
        victim.kill()
        try:
            writer.stdin.write("".join(f"k{n}:v{n}\n" for n in range(count // 2, count)).encode())
            writer.stdin.close()
            self.assertEqual(writer.wait(LIMIT), 0, text(outputs[2] + ".errors"))
            # The producer reports every record, each with a distinct partition and offset.
            written = lines(outputs[2])
            self.assertEqual(len({tuple(line.split("\t")[:2]) for line in written}), count)
            self.assertEqual({line.split("\t")[3] for line in written}, {f"v{n}" for n in range(count)})
            wait_until(lambda: set(written) <= set(lines(outputs[0]) + lines(outputs[1])), "end of the topic")
        finally:
            victim.start()
            victim.wait_ready()
        for reader, path in zip(readers, outputs):
            reader.send_signal(signal.SIGTERM)
            # The JVM exits with 128 + SIGTERM even after a clean shutdown.
            self.assertIn(reader.wait(LIMIT), (0, 128 + signal.SIGTERM), text(path + ".errors"))
        # The consumers committed everything that they processed, so the group has no lag.
        described = run("consumer-groups", "--bootstrap-server", servers, "--describe", "--group", topic).stdout
        rows = [line.split() for line in described.splitlines() if line.startswith(topic)]
        self.assertEqual(sum(int(row[3]) for row in rows), count, described)
        self.assertEqual({row[5] for row in rows}, {"0"}, described)


def text(path):
    with open(path, errors="replace") as file:
        return file.read()[-3000:]


def lines(path):
    """Returns the complete lines of a file that is still being written."""
    with open(path, errors="replace") as file:
        return [line.rstrip("\n") for line in file if line.endswith("\n")]


class Service:
    """One process of the orders application, which can be killed and restarted."""

    def __init__(self, arguments, environment, log):
        self.arguments, self.environment, self.log = arguments, environment, log
        self.start()

    def start(self):
        with open(self.log, "ab") as file:
            self.process = subprocess.Popen(
                self.arguments, env=self.environment, stdout=file, stderr=file, stdin=subprocess.DEVNULL
            )

    def kill(self):
        self.process.kill()
        self.process.wait()


class Orders(unittest.TestCase):
    """Tests that every order is decided exactly once, even though a broker and services are killed."""

    COUNT = 600
    PORT = PORT_BASE + 398

    def setUp(self):
        programs = os.path.join(GoPrograms.build(), "bin")
        self.cluster = Cluster(3)
        self.addCleanup(self.cluster.stop)
        self.cluster.start()
        for topic in TOPICS:
            self.cluster.create_topic(topic, 6, 3)
        environment = {
            **os.environ,
            "BOOTSTRAP": self.cluster.bootstrap,
            "LISTEN": f"127.0.0.1:{self.PORT}",
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        self.services = {}
        commands = {
            "order-service": [os.path.join(programs, "order-service")],
            "payment": [os.path.join(programs, "payment")],
            **{
                name: [sys.executable, os.path.join(ORDERS, f"{name}.py")]
                for name in ("inventory", "shipping", "confirmations")
            },
        }
        for name, arguments in commands.items():
            # Run two instances of each service that belongs to a consumer group.
            for number in range(1 if name == "order-service" else 2):
                log = os.path.join(self.cluster.directory, f"{name}-{number}.log")
                service = Service(arguments, environment, log)
                self.services[name, number] = service
                self.addCleanup(service.kill)
        wait_until(lambda: is_served(self.PORT), "order service")

    def put(self, number):
        """Submits an order, and retries until the service accepts it."""
        body = json.dumps(
            {
                "item": "lamp",
                "quantity": 11 if number % 5 == 0 else 1,
                "amount": 100001 if number % 7 == 0 else 100,
                "country": "US" if number % 11 == 0 else "CH",
            }
        )
        deadline = time.monotonic() + LIMIT
        while True:
            request = urllib.request.Request(
                f"http://127.0.0.1:{self.PORT}/orders/o-{number}", body.encode(), method="PUT"
            )
            try:
                with urllib.request.urlopen(request, timeout=30) as response:
                    assert response.status == 202
                    self.taken.append(number)
                    return
            except OSError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.05)

    def customer(self, share):
        for number in share:
            self.put(number)
            # Spread the orders over several seconds, so that most are submitted after the kills.
            time.sleep(0.02)

    def confirmations(self):
        return [
            json.loads(value)
            for partition in range(6)
            for _, value in read_all(self.cluster.bootstrap, "order-confirmations", partition)
        ]

    def confirmed(self):
        printed = run(
            "get-offsets", "--bootstrap-server", self.cluster.bootstrap, "--topic", "order-confirmations", check=False
        )
        # A partition's offset may be missing during a leader change.
        return (
            sum(int(line.split(":")[2] or 0) for line in printed.stdout.splitlines()) if printed.returncode == 0 else 0
        )

    def verdict(self, number):
        """Returns the order service's verdict, or None if the service has not consumed it yet."""
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.PORT}/orders/o-{number}", timeout=10) as response:
                return json.load(response)["verdict"]
        except urllib.error.HTTPError:
            return None

    def expected(self, number):
        rejected = [
            service
            for service, divisor in (("inventory", 5), ("payment", 7), ("shipping", 11))
            if number % divisor == 0
        ]
        return ("refused" if rejected else "confirmed", rejected)

    def inject_fault(self):
        """Kills a partition leader and one member each of two groups. Restarts the members and returns the broker."""
        victim = self.cluster.nodes[self.cluster.leader("order-confirmations", 0)]
        victim.kill()
        killed = [self.services["inventory", 0], self.services["confirmations", 1]]
        for service in killed:
            service.kill()
        reached = len(self.taken)
        wait_until(lambda: len(self.taken) >= reached + 50, "orders with a broker down")
        for service in killed:
            service.start()
        return victim

    def test_orders_example_processes_each_order_once_while_a_broker_and_services_are_killed(self):
        self.taken = []
        # The initial rebalances take a few seconds. The first order is decided once all three groups have assignments.
        self.put(0)
        wait_until(lambda: self.confirmed() == 1, "confirmation of the first order")
        customers = [
            threading.Thread(target=self.customer, args=(range(1 + n, self.COUNT, 4),), daemon=True) for n in range(4)
        ]
        for customer in customers:
            customer.start()
        wait_until(lambda: len(self.taken) >= self.COUNT // 3, "orders taken")
        victim = self.inject_fault()
        for customer in customers:
            customer.join(LIMIT)
        self.assertEqual(sorted(self.taken), list(range(self.COUNT)))
        victim.start()
        victim.wait_ready()
        wait_until(lambda: self.confirmed() >= self.COUNT, "confirmation of all orders")
        # Once no group has lag, no further confirmations can arrive.
        for group in ("inventory", "payment", "shipping", "confirmations"):
            wait_until(lambda: self.lag(group) == 0, f"end of the lag of {group}")
        decided = collections.Counter()
        for record in self.confirmations():
            decided[record["order"]] += 1
            number = int(record["order"].removeprefix("o-"))
            reasons = [reason.split(":")[0] for reason in record["reasons"]]
            self.assertEqual((record["verdict"], reasons), self.expected(number))
        self.assertEqual(decided, collections.Counter(f"o-{n}" for n in range(self.COUNT)))
        wait_until(lambda: self.verdict(35) == "refused", "status of a rejected order")
        wait_until(lambda: self.verdict(1) == "confirmed", "status of a confirmed order")
        # The order service needs no clean shutdown. The other services leave their groups on SIGTERM.
        for (name, _), service in self.services.items():
            if name != "order-service":
                service.process.send_signal(signal.SIGTERM)
                self.assertEqual(service.process.wait(LIMIT), 0, text(service.log))

    def lag(self, group):
        described = run(
            "consumer-groups", "--bootstrap-server", self.cluster.bootstrap, "--describe", "--group", group, check=False
        ).stdout
        rows = [line.split() for line in described.splitlines() if line.startswith(group)]
        # For a partition without a committed offset, the lag is the log end offset.
        return sum(int(row[4] if row[5] == "-" else row[5]) for row in rows) if rows else None

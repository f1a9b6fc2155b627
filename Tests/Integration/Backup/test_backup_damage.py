"""Damaged objects: the running backup heals itself, and a restore loses only the records of these objects."""

import json
import os
import pathlib
import re
import shutil
import urllib.request

from confluent_kafka import Producer

from support.cluster import PORT_BASE
from support.console.console_data import client_settings, produce
from support.storage.backups import LIMIT, OneBroker, read


def flip_byte(path, index):
    content = bytearray(pathlib.Path(path).read_bytes())
    content[index] ^= 1
    pathlib.Path(path).write_bytes(content)


def flip_last_byte_silently(path):
    """Corrupts the last record without a trace in the store's listing."""
    before = os.stat(path)
    flip_byte(path, -1)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


DAMAGES = {
    "missing": os.remove,
    "corrupt manifest": lambda path: flip_byte(path, 40),
    "corrupt record": flip_last_byte_silently,
}


class Healing(OneBroker):
    def test_a_running_backup_replaces_a_chain_after_each_kind_of_damage(self):
        def get(path):
            with urllib.request.urlopen(f"http://127.0.0.1:{PORT_BASE + 90}/{path}", timeout=LIMIT) as response:
                return response.read().decode()

        log = pathlib.Path(self.start_backup(self.source, "--http-listener", f"127.0.0.1:{PORT_BASE + 90}").log)
        self.until("a restore point", self.objects)
        self.until("a verified point", lambda: json.loads(get("status"))["verifiedPoint"])
        for chain, (name, damage) in enumerate(DAMAGES.items(), 1):
            key = f"chain-{chain:06}/{0:012}"
            damage(os.path.join(self.path, key))
            self.until(f"the repair of: {name}", lambda: log.read_text().count("backupHealed") == chain)  # noqa: B023
            self.assertRegex(log.read_text(), f"backupDamaged.*{key}")
        self.assertRegex(get("metrics"), r"(?s)\nmartlet_backup_verified_point_age_seconds \d+\n")
        self.assertIn("\nmartlet_backup_damaged 0\n", get("metrics"))
        self.admin("restore", "--from", self.url, "--topic", "orders", "--as", "copy")
        self.assertEqual(read(self.source, "copy"), read(self.source, "orders"))

    def test_a_new_process_replaces_a_damaged_chain_and_remembers_its_losses(self):
        self.back_up(self.source)
        self.admin("topics", "--delete", "--topic=orders")
        for _ in range(2):
            self.back_up(self.source)
        os.remove(self.objects()[1])
        before = self.objects()
        self.assertRegex(self.back_up(self.source).stderr, "backupDamaged.*000000000001 is missing")
        self.assertEqual(self.objects()[:-1], before)
        listing = self.listing()
        self.assertEqual((len(listing["chains"]), [loss["topic"] for loss in listing["losses"]]), (2, ["orders"]))

    def test_a_new_chain_remembers_the_losses_of_a_chain_whose_last_state_is_unknown(self):
        self.back_up(self.source)
        self.admin("topics", "--delete", "--topic=orders")
        for _ in range(4):
            self.back_up(self.source)
        for path in self.objects()[2:4]:
            os.remove(path)
        self.back_up(self.source)
        listing = self.listing()
        self.assertEqual((len(listing["chains"]), [loss["topic"] for loss in listing["losses"]]), (2, ["orders"]))

    def test_a_location_without_a_readable_object_is_not_changed(self):
        foreign = pathlib.Path(self.path, "chain-000001", f"{0:012}")
        foreign.parent.mkdir(parents=True)
        foreign.write_text("written by another program, and longer than the header of a backup object")
        run = ["backup", "run", "--bootstrap-server", self.source.bootstrap, "--to", self.url, "--once"]
        for command in (run, ["backup", "list", "--from", self.url], ["backup", "verify", "--from", self.url]):
            self.assertIn("chain-000001/000000000000 is corrupt", self.refused(*command))
        self.assertEqual([path for path in pathlib.Path(self.path).rglob("*") if path.is_file()], [foreign])


class Salvage(OneBroker):
    def test_a_damaged_object_costs_only_its_own_records(self):
        self.source.create_topic("payments", 1)
        producer = Producer(client_settings(self.source, transactional_id="paying"))
        producer.init_transactions(LIMIT)
        producer.begin_transaction()
        produce(self.source, "payments", [{"value": "first"}])
        producer.produce("payments", "aborted")
        producer.flush(LIMIT)
        self.back_up(self.source)
        # The second object has only the abort marker and one record.
        producer.abort_transaction(LIMIT)
        producer.begin_transaction()
        producer.produce("payments", "lost")
        producer.commit_transaction(LIMIT)
        self.until("the marker", lambda: len(read(self.source, "payments")) == 2)
        self.back_up(self.source)
        producer.begin_transaction()
        producer.produce("payments", "last")
        producer.commit_transaction(LIMIT)
        self.fill("orders", "b")
        self.until("the marker", lambda: len(read(self.source, "payments")) == 3)
        self.back_up(self.source)
        orders, expected = read(self.source, "orders"), [(0, None, b"first"), (5, None, b"last")]
        path, intact = self.objects()[1], os.path.join(self.scratch, "intact")
        shutil.copy(path, intact)
        target = self.cluster(1)
        restore = ["restore", "--from", self.url, "-c", target.nodes[1].config]
        report = r"000000000001 is (missing|corrupt).*Offsets 2 to 4 of payments-0 cannot be restored"

        for number, (name, damage) in enumerate(DAMAGES.items()):
            shutil.copy(intact, path)
            damage(path)
            with self.subTest(name):
                verified = self.tool("backup", "verify", "--from", self.url, check=False)
                self.assertRegex(verified.stdout, report)
                self.assertIn("The damage affects records of payments.", verified.stderr)
                verdicts = set()
                for command in (restore, [*restore, "--dry-run"], ["backup", "list", "--from", self.url]):
                    done = self.tool(*command, check=False)
                    self.assertEqual(done.returncode, 1)
                    self.assertIn("--accept-loss 'payments'", done.stderr)
                    verdicts.add(done.stdout[done.stdout.index("TOPIC") :])
                self.assertEqual(len(verdicts), 1, verdicts)
                self.assertRegex(verdicts.pop(), rf"payments +1 +4\nWarning: .*{report}")
                topic = ["restore", "--from", self.url, "--bootstrap-server", self.source.bootstrap, "--topic"]
                self.tool(*topic, "orders", "--as", f"orders{number}")
                self.assertEqual(read(self.source, f"orders{number}"), orders)
                topic += ["payments", "--as", f"payments{number}"]
                self.assertIn("lacks records of payments", self.refused(*topic))
                self.tool(*topic, "--accept-loss", "payments")
                self.assertEqual(read(self.source, f"payments{number}"), expected)
                self.assertTrue(re.search(report, self.tool(*restore, "--accept-loss", "payments").stdout))
        self.start_restored(target)
        self.assertEqual((read(target, "orders"), read(target, "payments")), (orders, expected))

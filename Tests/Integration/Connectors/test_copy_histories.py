"""Runs `martlet copy` beside random transactions and migrations, kills it, and checks its tables and `--verify`.

MARTLET_HISTORIES=1-200 selects the seeds. Odd seeds use PostgreSQL, and even seeds use MariaDB. A seed determines the
statements and the order of the faults, but not their timing. A history mostly waits, so MARTLET_HISTORIES_AT_ONCE=4
runs four histories on one server at the same time.
"""

import collections
import concurrent.futures
import contextlib
import json
import os
import random
import re
import signal
import threading
import time
import traceback

from support.connect.databases import eventually
from support.iceberg.catalogs import PathCatalog
from support.iceberg.copy_case import TIMEOUT_SECONDS, MariaDBCopyTestCase, PostgreSQLCopyTestCase
from support.iceberg.migrating_database import MigratingDatabase
from support.iceberg.readers import DuckDB, reader
from support.iceberg.table_check import READERS, assert_same_rows

FIRST, LAST = map(int, os.environ.get("MARTLET_HISTORIES", "1-2").split("-"))
AT_ONCE = int(os.environ.get("MARTLET_HISTORIES_AT_ONCE", "1"))
ROUNDS, MIGRATIONS, KILLS = 14, 6, 2
LOG_CHARACTERS = 8_000
# The histories of a process share its readers, none of which is thread-safe.
READING = threading.Lock()


class Histories:
    def test_every_table_ends_equal_and_no_snapshot_shows_part_of_a_transaction(self):
        seeds = [seed for seed in range(FIRST, LAST + 1) if seed % 2 == self.PARITY]
        with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as pool:
            reports = pool.map(lambda seed: type(self)().run_history(seed), seeds)
        self.assertEqual("\n".join(filter(None, reports)), "")

    def run_history(self, seed):
        """Runs one history in this new instance. Returns the report of a failure, or None."""
        self.setUp()
        self.addCleanup(self.server.sql, f"DROP DATABASE {self.name}")
        self.random, self.counts, self.published = random.Random(seed), collections.Counter(), {}
        self.database = MigratingDatabase(self.server, self.name, random.Random(f"SQL {seed}"))
        self.catalog = PathCatalog(f"{self.lake}/{self.schema}")
        try:
            self.play()
        except Exception:
            logs = [log.read_text(errors="replace")[-LOG_CHARACTERS:] for log in self.home.rglob("worker.log")]
            parts = f"seed {seed} failed: {traceback.format_exc()}", *self.database.migrations, self.copy.output, *logs
            # pytest shows the assertion only after the last history.
            print(report := "\n".join(parts), flush=True)
            return report
        finally:
            self.doCleanups()
        print(f"seed {seed} passed: {dict(sorted(self.counts.items()))}", flush=True)
        return None

    def play(self):
        # A campaign would otherwise use up PostgreSQL's replication slots.
        self.addCleanup(self.run_copy, "--remove")
        self.start_copy()
        events = [self.migrate] * MIGRATIONS + [self.kill_copy] * KILLS + [self.database.write_large_transaction]
        events += [self.verify_stopped_copy]
        events += [self.wait_until_equal] * (ROUNDS - len(events))
        for event in self.random.sample(events, ROUNDS):
            self.database.write()
            event()
            self.note_published_tag()
        self.wait_until_equal()
        eventually(lambda: not self.reported_tables(), lambda: f"--verify to succeed\n{self.verification}")
        self.assertEqual(self.copy.interrupt(), 0)
        self.assertEqual(self.differences(READERS), {})
        with READING:
            self.assert_snapshots_have_whole_transactions()
        self.database.write()
        self.assert_verification_agrees()

    def start_copy(self):
        self.copy = self.start("--interval", self.random.choice(["100ms", "300ms"]))

    def migrate(self):
        self.counts[self.database.migrate()] += 1

    def kill(self):
        time.sleep(self.random.uniform(0, 1.5))
        self.assertIsNone(self.copy.process.poll(), "the copy has ended by itself")
        # The process group includes the embedded node.
        self.random.choice([os.kill, os.killpg])(self.copy.process.pid, signal.SIGKILL)
        self.copy.process.wait()
        self.counts["kills"] += 1

    def kill_copy(self):
        self.kill()
        self.database.write()
        self.start_copy()

    def verify_stopped_copy(self):
        self.kill()
        self.assert_verification_agrees()
        self.start_copy()

    def note_published_tag(self):
        with contextlib.suppress(FileNotFoundError):
            cut = json.loads((self.lake / "martlet-copy.json").read_text())
            self.published[cut["tag"]] = cut

    def newest_snapshot(self, name):
        """Returns the IDs of a table's snapshot and schema without the cost of a reader, or None."""
        directory = self.lake / self.schema / name / "metadata"
        with contextlib.suppress(FileNotFoundError):
            version = int((directory / "version-hint.text").read_text())
            metadata = json.loads((directory / f"v{version}.metadata.json").read_text())
            return metadata.get("current-snapshot-id"), metadata["current-schema-id"]
        return None

    def wait_until_equal(self):
        rows = {name: self.database.rows(name) for name in self.database.tables}
        compared, differences = {}, dict.fromkeys(rows, "The table is missing.")

        def is_equal():
            self.note_published_tag()
            for name in rows:
                if (snapshot := self.newest_snapshot(name)) != compared.get(name):
                    compared[name], differences[name] = snapshot, self.difference(name, rows[name], [DuckDB])
            return not any(differences.values())

        eventually(is_equal, lambda: differences, TIMEOUT_SECONDS)

    def difference(self, name, rows, readers):
        """Compares a table without Martlet's code. Returns a description of a difference, or None."""
        try:
            with READING:
                table = self.catalog.load(name)
                self.assertEqual(set(table.schema().column_names), set(self.database.tables[name].all_columns))
                for kind in readers:
                    assert_same_rows(table, reader(kind).rows(table), rows, kind.__name__)
        except (AssertionError, FileNotFoundError) as error:
            return str(error)
        return None

    def differences(self, readers):
        found = {name: self.difference(name, self.database.rows(name), readers) for name in self.database.tables}
        return {name: description for name, description in found.items() if description}

    def reported_tables(self):
        """Runs `--verify`, and returns the tables that it does not report as equal."""
        run = self.start("--verify")
        code, self.verification = run.process.wait(2 * TIMEOUT_SECONDS), run.output
        outcomes = dict(re.findall(rf"^{self.schema}\.(\w+): (\w+)", self.verification, re.MULTILINE))
        self.assertEqual(outcomes.keys(), self.database.tables.keys(), self.verification)
        tables = {name for name, outcome in outcomes.items() if outcome != "equal"}
        self.assertEqual(code, 1 if tables else 0, self.verification)
        return tables

    def assert_verification_agrees(self):
        reported, differences = self.reported_tables(), self.differences([DuckDB])
        # A wrong type or a stopped table need not show in any value, for example in an empty table.
        excused = re.findall(
            r"^\w+\.(\w+): .*\n(?:  .*\n)*?  The (?:column .* has the type|table has the state)",
            self.verification,
            re.MULTILINE,
        )
        self.assertEqual(reported, differences.keys() | set(excused), f"{differences}\n{self.verification}")
        self.counts["tables that differed"] += len(reported)

    def assert_snapshots_have_whole_transactions(self):
        """Checks that each snapshot is a state of its table, that no table goes back, and that each tag is one state.

        A published tag must also include or omit every table of that state.
        """
        states, duckdb, tags = self.database.states, reader(DuckDB), collections.defaultdict(list)
        for folder in (self.lake / self.schema).iterdir():
            table, name, earliest, matches = self.catalog.load(folder.name), folder.name, 0, {}
            for snapshot in sorted(table.snapshots(), key=lambda each: each.sequence_number):
                source = duckdb.source(table, options=f", snapshot_from_id = {snapshot.snapshot_id}")
                totals = duckdb.database.execute(f"SELECT count(*), coalesce(sum(amount), 0) FROM {source}").fetchone()
                fingerprint = *totals, set(table.schemas()[snapshot.schema_id].column_names)
                numbers = [number for number, state in enumerate(states) if state.get(name) == fingerprint]
                history = [state.get(name) for state in states]
                self.assertTrue(numbers, f"{name} has had no state {fingerprint} of {snapshot}, but {history}")
                self.assertGreaterEqual(numbers[-1], earliest, f"{name} has returned to an earlier state: {snapshot}")
                earliest = min(number for number in numbers if number >= earliest)
                matches[snapshot.snapshot_id] = set(numbers)
                self.counts["snapshots"] += 1
            for tag, reference in table.refs().items():
                if tag != "main":
                    tags[tag].append((name, matches[reference.snapshot_id]))
        for tag, tables in tags.items():
            common = set.intersection(*(numbers for _, numbers in tables))
            self.assertTrue(common, f"{tag} has the states {tables}")
            if cut := self.published.get(tag):
                entries = cut["tables"] + cut["omitted"]
                named = {each.get("table") or each["source"] for each in entries}
                self.assertTrue(
                    any({f"{self.schema}.{name}" for name in states[number]} <= named for number in common),
                    f"{cut} neither includes nor omits a table of {[states[number] for number in common]}",
                )
        self.counts["tags"] = len(tags)


class PostgreSQLHistories(Histories, PostgreSQLCopyTestCase):
    PARITY = 1


class MariaDBHistories(Histories, MariaDBCopyTestCase):
    PARITY = 0

"""Runs the commands of the tutorial from PostgreSQL to DuckDB, except for ports and directories."""

import os
import pathlib
import re
import signal
import subprocess

from support.cluster import BINARY, ROOT
from support.connect.databases import PostgreSQL, eventually
from support.iceberg.duckdb_shell import duckdb_environment
from support.pages import BASE, LIMIT, Page, play

PAGE = "docs/examples/postgres-to-duckdb/README.md"
POSTGRES_PORT, WORKER_PORT = BASE + 50, BASE + 60


class Tutorial(Page):
    def localized(self, text):
        for documented, local in (
            ("/tmp/shop", f"{self.directory}/shop"),
            (":9092", f":{BASE}"),
            ("=5432", f"={POSTGRES_PORT}"),
            ("martlet up", f"martlet up --base-port {BASE}"),
        ):
            text = text.replace(documented, local)
        return text

    def setUp(self):
        super().setUp()
        for file in pathlib.Path(ROOT, PAGE).parent.iterdir():
            pathlib.Path(self.directory, file.name).write_text(self.localized(file.read_text()))
        with open(os.path.join(self.directory, "worker.properties"), "a") as file:
            file.write(f"listeners=http://127.0.0.1:{WORKER_PORT}\n")
        self.postgres = PostgreSQL(POSTGRES_PORT)
        self.addCleanup(self.postgres.stop)
        self.environment = duckdb_environment(self.directory)
        self.environment["PATH"] = f"{self.directory}/.build/quick:{self.postgres.bin}:{self.environment['PATH']}"
        self.environment |= {"PGHOST": self.postgres.directory, "PGPORT": str(POSTGRES_PORT)}
        self.environment |= {"PGUSER": "martlet", "PGDATABASE": "postgres"}

    def start(self, block):
        return self.background(["bash", "-c", f"exec {self.localized(block.script)}"], env=self.environment)

    def output(self, *command):
        done = subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=LIMIT)
        return done.stdout + done.stderr

    def connect(self, *words):
        return self.output(BINARY, "connect", "--url", f"http://127.0.0.1:{WORKER_PORT}", *words)

    def wait_for_result(self, query, lines):
        def result():
            return self.output("bash", "-c", self.localized(query.script))

        eventually(lambda: result().splitlines() == lines, lambda: result() + self.connect("status", "lake"), LIMIT)

    def test_five_commands_show_the_rows_and_then_an_update_and_a_delete_without_a_warning(self):
        create, start_broker, start_worker, query, change, clean_up = play(PAGE)
        self.shell(create.script, env=self.environment)
        broker, log = self.start(start_broker)
        self.wait_for("the broker", broker, log, lambda: "started in" in pathlib.Path(log).read_text())
        os.remove(log)
        worker, log = self.start(start_worker)
        self.wait_for_result(query, query.output)
        self.shell(change.script, env=self.environment)
        changed = re.search(r"(?s)the new state:\n\n```\n(.*?)```", pathlib.Path(ROOT, PAGE).read_text())[1]
        self.wait_for_result(query, changed.splitlines())
        self.assertRegex(self.connect("status", "lake"), r"LAST-COMMIT .* LAG.*\nshop\.public\.orders +0 +\d{4}-")
        self.assertNotRegex(self.connect("status", "lake") + self.connect("status", "capture"), "(?i)warning")
        self.assertNotRegex(pathlib.Path(log).read_text(), "WARN|ERROR")
        for process in worker, broker:
            process.send_signal(signal.SIGINT)
            self.assertEqual(process.wait(LIMIT), 0)
        self.shell(self.localized(clean_up.script), env=self.environment)
        self.assertEqual(self.postgres.sql("SELECT slot_name FROM pg_replication_slots"), [])

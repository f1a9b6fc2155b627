"""Runs the examples of docs/connectors/mysql.md."""

from support.connect.databases import MariaDB, MySQL, eventually, needs_mysql
from support.connect.documented_worker import SHOP, DocumentedWorkerTestCase, block, example

PAGE = "connectors/mysql.md"


class Examples(DocumentedWorkerTestCase):
    def run_examples(self, kind, overrides):
        def changes():
            return [(event["op"], event["after"]) for event in self.reader.payloads(f"{prefix}.shop.orders")]

        options = [f"--{line}" for line in block(PAGE, "ini", "log_bin").splitlines()]
        server = kind(self.cluster.port_base + 50, *options)
        self.addCleanup(server.stop)
        server.sql(f"CREATE DATABASE shop; USE shop; {SHOP.replace('text', 'varchar(9)')}")
        server.sql(block(PAGE, "sql", "CREATE USER"))
        capture = example(PAGE, "name=shop") | {"database.port": server.port} | overrides
        name, prefix = capture["name"], capture["topic.prefix"]
        self.apply(capture)
        rows = [{"id": 1, "status": "paid"}, {"id": 2, "status": None}, {"id": 3, "status": "new"}]
        self.worker.wait(name, lambda: changes() == [("r", rows[0]), ("r", rows[1])], "the snapshot")

        server.sql(block(PAGE, "sql", "CREATE TABLE shop.signals"))
        self.apply(capture | example(PAGE, "signal.data.collection"))
        eventually(lambda: self.worker.log().count(f"captureStarted connector={name} ") == 2, "the restart")
        server.sql(block(PAGE, "sql", "execute-snapshot"))
        self.worker.wait(name, lambda: changes()[2:] == [("r", rows[0]), ("r", rows[1])], "the second snapshot")
        server.sql("SET sql_log_bin = 0; INSERT INTO orders (id) VALUES (3)", "shop")
        self.assertIn("written events for 1 row", self.connect("verify", name, "--repair"))
        self.worker.wait(name, lambda: changes()[4:] == [("r", rows[2])], "the repair")
        self.worker.wait(name, lambda: not self.worker.warnings(name), "the end of the warning")

    @needs_mysql
    def test_the_mysql_example_captures_snapshots_and_repairs_a_table_without_warnings(self):
        self.run_examples(MySQL, {})

    def test_the_mysql_example_also_works_with_the_mariadb_connector(self):
        self.run_examples(MariaDB, {"name": "maria", "topic.prefix": "maria", "connector.class": MariaDB.CONNECTOR})

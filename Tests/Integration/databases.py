"""Real database servers for the connector tests. Each lives in a temporary directory and listens on loopback."""

import glob
import os
import shutil
import signal
import sqlite3
import subprocess
import tempfile
import time

PASSWORD = "s3cret&'pw"


def eventually(condition, what, timeout=120):
    """Returns the first truthy result of `condition`. `what` is a description, or a function that returns one."""
    deadline = time.monotonic() + timeout
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting for {what() if callable(what) else what}")
        time.sleep(0.1)
    return result


class Server:
    """A database server process. Servers refuse to run as root, so root runs them as the package's own user."""

    def __init__(self, port, owner):
        self.port = port
        self.directory = tempfile.mkdtemp(prefix="martlet-database-")
        self.owner = {"user": owner, "group": owner} if os.geteuid() == 0 else {}
        self.process = None
        self.give(self.directory)

    def give(self, path):
        if self.owner:
            shutil.chown(path, **self.owner)

    def make_certificate(self, name, directory):
        """Creates NAME.key and a self-signed NAME.crt for 127.0.0.1, and returns the certificate's path."""
        key, certificate = (os.path.join(directory, f"{name}.{kind}") for kind in ("key", "crt"))
        subprocess.run(
            [
                "openssl",
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
                "-nodes",
                "-subj",
                "/CN=127.0.0.1",
                "-addext",
                "subjectAltName=IP:127.0.0.1",
                "-keyout",
                key,
                "-out",
                certificate,
            ],
            check=True,
            capture_output=True,
        )
        self.give(key)
        return certificate

    def launch(self, *command):
        with open(os.path.join(self.directory, "log"), "a") as log:
            self.process = subprocess.Popen(
                command, stdout=log, stderr=log, cwd=self.directory, start_new_session=True, **self.owner
            )
        eventually(self.is_ready, lambda: f"the database to start\n{self.log()[-2000:]}")

    def log(self):
        with open(os.path.join(self.directory, "log"), errors="replace") as file:
            return file.read()

    def halt(self, signal_number):
        if self.process and self.process.poll() is None:
            self.process.send_signal(signal_number)
            self.process.wait(120)

    def stop(self):
        self.kill()
        shutil.rmtree(self.directory, ignore_errors=True)

    @staticmethod
    def rows(command, statements, **options):
        done = subprocess.run(command, input=statements, capture_output=True, text=True, timeout=600, **options)
        if done.returncode != 0:
            raise AssertionError(f"{statements[:500]}\n{done.stderr}")
        return [line.split("\t") for line in done.stdout.splitlines()]


class PostgreSQL(Server):
    """A PostgreSQL server with logical replication. The superuser is `martlet`."""

    def __init__(self, port, **settings):
        super().__init__(port, "postgres")
        found = sorted(glob.glob("/usr/lib/postgresql/*/bin/initdb")) or [shutil.which("initdb")]
        assert found[-1], "PostgreSQL is not installed. Run `make deps`"
        self.bin = os.path.dirname(found[-1])
        self.data = os.path.join(self.directory, "data")
        # The unusual time zone shows whether the connectors set their own.
        self.settings = {
            "wal_level": "logical",
            "fsync": "off",
            "listen_addresses": "127.0.0.1",
            "port": port,
            "unix_socket_directories": self.directory,
            "shared_buffers": "16MB",
            "max_replication_slots": 40,
            "max_wal_senders": 40,
            "TimeZone": "Asia/Kolkata",
            "autovacuum": "off",
            **settings,
        }
        password = os.path.join(self.directory, "password")
        with open(password, "w") as file:
            file.write(PASSWORD)
        subprocess.run(
            [
                f"{self.bin}/initdb",
                "-D",
                self.data,
                "-U",
                "martlet",
                "--no-sync",
                "-E",
                "UTF8",
                "--locale=C",
                "--auth-local=trust",
                "--auth-host=scram-sha-256",
                f"--pwfile={password}",
            ],
            check=True,
            capture_output=True,
            cwd=self.directory,
            timeout=300,
            **self.owner,
        )
        self.start()

    def start(self):
        self.launch(f"{self.bin}/postgres", "-D", self.data, *(f"--{k}={v}" for k, v in self.settings.items()))

    def is_ready(self):
        return (
            subprocess.run(
                [
                    f"{self.bin}/pg_isready",
                    "-q",
                    "-h",
                    self.directory,
                    "-p",
                    str(self.port),
                    "-U",
                    "martlet",
                    "-d",
                    "postgres",
                ]
            ).returncode
            == 0
        )

    def kill(self):
        """Stops the server without a checkpoint, so that the next start performs crash recovery."""
        self.halt(signal.SIGQUIT)

    def client(self, database):
        return [
            f"{self.bin}/psql",
            "-XqAt",
            "-F",
            "\t",
            "-P",
            "null=NULL",
            "-v",
            "ON_ERROR_STOP=1",
            "-h",
            self.directory,
            "-p",
            str(self.port),
            "-U",
            "martlet",
            database,
        ]

    def sql(self, statements, database="postgres"):
        """Runs statements, and returns the rows of their results as lists of text."""
        options = "-c TimeZone=UTC -c DateStyle=ISO -c IntervalStyle=postgres -c bytea_output=hex"
        return self.rows(
            self.client(database), statements, env={**os.environ, "PGOPTIONS": options, "PGCLIENTENCODING": "UTF8"}
        )

    def jdbc_settings(self, database="postgres"):
        return {
            "connection.url": f"jdbc:postgresql://127.0.0.1:{self.port}/{database}",
            "connection.user": "martlet",
            "connection.password": PASSWORD,
        }

    def debezium_settings(self, database):
        return {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "plugin.name": "pgoutput",
            "database.hostname": "127.0.0.1",
            "database.port": str(self.port),
            "database.user": "martlet",
            "database.password": PASSWORD,
            "database.dbname": database,
            "topic.prefix": database,
            "slot.name": database,
            "statistics.metrics.enabled": "false",
        }


class PgBouncer(Server):
    """A connection pooler in transaction mode, which resets the server session after every transaction."""

    def __init__(self, port, postgres):
        super().__init__(port, "postgres")
        with open(os.path.join(self.directory, "users"), "w") as file:
            file.write(f'"martlet" "{PASSWORD}"\n')
        with open(os.path.join(self.directory, "pgbouncer.ini"), "w") as file:
            file.write(
                f"[databases]\npostgres = host=127.0.0.1 port={postgres.port}\n"
                f"[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n"
                "auth_type = scram-sha-256\nauth_file = users\npool_mode = transaction\n"
                "server_reset_query_always = 1\n"
            )
        self.launch(shutil.which("pgbouncer") or "/usr/sbin/pgbouncer", "pgbouncer.ini")

    def is_ready(self):
        return "process up" in self.log()

    def kill(self):
        self.halt(signal.SIGKILL)


class MariaDB(Server):
    """A MariaDB server with the database `test` and the user `martlet`. `server_options` are passed to mariadbd."""

    def __init__(self, port, *server_options):
        super().__init__(port, "mysql")
        self.socket = os.path.join(self.directory, "socket")
        self.server_options = server_options
        self.options = [
            "--no-defaults",
            f"--datadir={self.directory}/data",
            "--innodb-buffer-pool-size=16M",
            "--innodb-log-file-size=8M",
            "--innodb-flush-method=fsync",
            "--character-set-server=utf8mb4",
        ]
        subprocess.run(
            ["mariadb-install-db", *self.options, "--auth-root-authentication-method=normal", "--skip-test-db"],
            check=True,
            capture_output=True,
            cwd=self.directory,
            timeout=600,
            **self.owner,
        )
        self.start()
        password = PASSWORD.replace("'", "''")
        self.sql(
            f"CREATE DATABASE test; CREATE USER martlet IDENTIFIED BY '{password}'; GRANT ALL ON *.* TO martlet",
            database="mysql",
        )

    def start(self):
        self.launch(
            shutil.which("mariadbd") or "/usr/sbin/mariadbd",
            *self.options,
            f"--port={self.port}",
            "--bind-address=127.0.0.1",
            f"--socket={self.socket}",
            "--default-time-zone=+05:30",
            *self.server_options,
        )

    def client(self, database):
        return [
            "mariadb",
            "--no-defaults",
            "-BNr",
            "-u",
            "root",
            "-S",
            self.socket,
            "--default-character-set=utf8mb4",
            database,
        ]

    def is_ready(self):
        return subprocess.run(self.client("mysql"), input=b"", capture_output=True).returncode == 0

    def kill(self):
        self.halt(signal.SIGKILL)

    def sql(self, statements, database="test"):
        return self.rows(self.client(database), f"SET time_zone = '+00:00'; {statements}")

    def jdbc_settings(self, database="test"):
        return {
            "connection.url": f"jdbc:mariadb://127.0.0.1:{self.port}/{database}",
            "connection.user": "martlet",
            "connection.password": PASSWORD,
        }


class SQLite:
    """A SQLite file, with the interface of the servers."""

    def __init__(self, directory):
        self.path = os.path.join(directory, "test.db")

    def sql(self, statements):
        connection = sqlite3.connect(self.path, timeout=60, isolation_level=None)
        try:
            return [
                ["NULL" if value is None else str(value) for value in row]
                for statement in statements.split(";")
                for row in connection.execute(statement)
            ]
        except sqlite3.Error as error:
            raise AssertionError(f"{statements}\n{error}") from None
        finally:
            connection.close()

    def jdbc_settings(self):
        return {"connection.url": f"jdbc:sqlite:{self.path}"}

"""The base class of the tests that run the examples of the Connect pages."""

import os
import re

from support.cluster import ROOT, run
from support.connect.standalone_worker import StandaloneWorker, WorkerTestCase

SHOP = """CREATE TABLE orders (id int PRIMARY KEY, status text DEFAULT 'new');
    CREATE TABLE customers (id int PRIMARY KEY); INSERT INTO orders VALUES (1, 'paid'), (2, NULL)"""


def block(page, language, marker):
    """Returns the first code block of a page that contains `marker`."""
    with open(os.path.join(ROOT, "docs", page)) as file:
        return next(text for text in re.findall(f"```{language}\n(.*?)```", file.read(), re.S) if marker in text)


def example(page, marker):
    return dict(line.split("=", 1) for line in block(page, "properties", marker).splitlines())


class DocumentedWorkerTestCase(WorkerTestCase):
    """A test case with the worker of connect.md."""

    worker_overrides = {}

    @classmethod
    def make_worker(cls):
        documented = example("connect.md", "offset.storage.file.filename") | {
            "bootstrap.servers": cls.cluster.bootstrap
        }
        settings = {name: value.replace("/tmp/connect", cls.directory) for name, value in documented.items()}
        settings = {"key.converter": None, "value.converter": None, **settings, **cls.worker_overrides}
        return StandaloneWorker(cls.cluster, cls.directory, cls.cluster.port_base + 60, **settings)

    def connect(self, *words):
        done = run("connect", "--url", self.worker.url, *words, check=False, timeout=240)
        return done.stdout + done.stderr

    def write(self, settings):
        with open(path := os.path.join(self.directory, f"{settings['name']}.properties"), "w") as file:
            file.writelines(f"{name}={value}\n" for name, value in settings.items() if value is not None)
        return path

    def apply(self, settings):
        self.addCleanup(self.worker.delete, settings["name"])
        self.assertRegex(self.connect("apply", self.write(settings)), r"\A\S+: (created|updated)\n\Z")

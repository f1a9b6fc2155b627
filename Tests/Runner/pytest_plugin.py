"""The pytest plug-in of the process tests, which .pytest.ini loads. Tests/Integration/README.md describes its effects.

With `-n`, a `Controller` distributes the modules, and each pytest-xdist worker has an `Executor`. Without `-n`, the
pytest process itself has the `Executor`.
"""

import argparse
import collections
import contextlib
import faulthandler
import fcntl
import gc
import json
import os
import shlex
import sys
import tempfile
import time
import unittest
import unittest.mock

import pytest
from xdist.scheduler import LoadFileScheduling

import admission
import isolation
import tiers
from pytest_report import Report
from tiers import ROOT

# The wall seconds of each module in an earlier run. A module that is not listed is estimated from its number of tests.
DURATIONS = ROOT / "Tests" / "Runner" / "durations.json"
ESTIMATED_SECONDS_PER_TEST = 5
WORKERS_PER_PROCESSOR = 4
WORKERS_MAX = 12
# PyArrow and PyIceberg connect from thread pools that outlive a module, and a thread stays in the network namespace in
# which it has started. The modules of these folders therefore share one namespace in each worker.
FOLDERS_WITH_THREAD_POOLS = ("Connect", "Connectors")


def pytest_addoption(parser):
    add = parser.getgroup("martlet").addoption
    default_binary = os.environ.get("MARTLET_BINARY", ROOT / ".build" / "debug" / "martlet")
    add("--binary", default=str(default_binary), help="the binary to test; the default is the debug build")
    add("--tier", help=f"run only the tests of these tiers of {tiers.TABLE}, separated by commas")
    add("--product", help=f"run only the tests of these products of {tiers.TABLE}, separated by commas")
    add("--time-limit", type=float, default=1800, help="end the test process if a test runs for more seconds")
    add("--report", metavar="FILE", help="write the results to this file as JSON")


def pytest_configure(config):
    # Every worker imports all modules, so the bytecode is always cached, outside the source tree.
    sys.pycache_prefix, sys.dont_write_bytecode = str(ROOT / ".build" / "pycache"), False
    is_controller = config.option.dist != "no"
    config.pluginmanager.register(Controller(config) if is_controller else Executor(config))
    if not hasattr(config, "workerinput"):
        config.pluginmanager.register(Report(config, shows_modules=is_controller))
    if config.option.tier or config.option.product:
        config.pluginmanager.register(TierFilter(config))


def pytest_report_header(config):
    note = "" if os.path.exists(config.option.binary) else " (missing; `make executables` builds it)"
    return f"binary: {config.option.binary}{note}"


@pytest.hookimpl(tryfirst=True)
def pytest_xdist_auto_num_workers():
    return min(WORKERS_MAX, WORKERS_PER_PROCESSOR * admission.PROCESSORS)


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    """Skips a module whose Python packages are missing, as long as only those of `make test` have been installed."""
    report = yield
    if report.failed and not os.path.exists(os.path.join(sys.prefix, ".installed")):
        error = report.longreprtext.splitlines()[-1]
        if "ModuleNotFoundError" in error and not collector.config.option.tier:
            report.outcome = "skipped"
            report.longrepr = (str(collector.path), 1, f"{error.lstrip('E ')}. `make python` installs all packages.")
    return report


def module_of(item):
    return item.nodeid.partition("::")[0]


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """Puts long modules first, so that a parallel run does not end with one long module."""
    if not hasattr(config, "workerinput"):
        return
    durations = json.loads(DURATIONS.read_text())
    sizes = collections.Counter(map(module_of, items))
    keys = {
        module: (-durations.get(module, size * ESTIMATED_SECONDS_PER_TEST), module) for module, size in sizes.items()
    }
    items.sort(key=lambda item: keys[module_of(item)])


class TierFilter:
    """The hooks that omit the tests of other tiers and products."""

    def __init__(self, config):
        self.root, self.table = config.rootpath, tiers.Table(config.rootpath)
        try:
            self.tiers = tiers.names_of(tiers.TIERS)(config.option.tier or ",".join(tiers.TIERS))
            products = tiers.names_of(self.table.products)(config.option.product or ",".join(self.table.products))
        except argparse.ArgumentTypeError as error:
            raise pytest.UsageError(error) from None
        self.modules = {self.root / module for module in self.table.select(self.tiers, products).modules}

    def pytest_ignore_collect(self, collection_path):
        """Prevents the import of the other modules, because each tier installs only the packages that it needs."""
        return True if collection_path.suffix == ".py" and collection_path not in self.modules else None

    def is_selected(self, item):
        if item.path not in self.modules:
            return False
        # The ID of a parameterized test ends with its parameters in brackets.
        test = item.nodeid.partition("::")[2].partition("[")[0]
        return self.table.tier_of(f"{item.path.relative_to(self.root / tiers.PROCESS_TESTS)}::{test}") in self.tiers

    def pytest_collection_modifyitems(self, config, items):
        config.hook.pytest_deselected(items=[item for item in items if not self.is_selected(item)])
        items[:] = filter(self.is_selected, items)


def stacks_path(directory, worker):
    return os.path.join(directory, f"stacks-{worker}")


class ModuleScheduling(LoadFileScheduling):
    """Sends each module to one worker. Unlike its base class, it does not repeat the test that ended a worker."""

    def remove_node(self, node):
        pending = [(tests, name) for tests in self.assigned_work[node].values() for name in tests if not tests[name]]
        for tests, name in pending[:1]:
            tests[name] = True
        super().remove_node(node)
        return pending[0][1] if pending else None


class Controller:
    """The hooks that start the workers and distribute the modules."""

    def __init__(self, config):
        config.option.loadscopereorder = False
        directory = tempfile.TemporaryDirectory(prefix="martlet-workers-")
        config.add_cleanup(directory.cleanup)
        self.directory = directory.name

    def pytest_xdist_make_scheduler(self, config, log):
        return ModuleScheduling(config, log)

    def pytest_xdist_setupnodes(self, specs):
        if isolation.can_isolate():
            for spec in specs:
                spec.python = shlex.join([*isolation.NAMESPACES, sys.executable])

    def pytest_configure_node(self, node):
        owner = os.path.join(self.directory, node.gateway.id)
        node.workerinput.update(directory=self.directory, owner=owner, has_namespaces=isolation.can_isolate())
        # After Ctrl-C, pytest-xdist ends the workers without calling `pytest_testnodedown`.
        node.config.add_cleanup(lambda: isolation.end_processes(owner))

    def pytest_testnodedown(self, node):
        isolation.end_processes(node.workerinput["owner"])

    def pytest_handlecrashitem(self, report):
        """Adds the stacks that the worker wrote before it ended to the failure of the test."""
        with open(stacks_path(self.directory, report.node.gateway.id)) as stacks:
            report.longrepr += f"\n{stacks.read()}"


class Executor:
    """The hooks and fixtures of a process that runs tests."""

    def __init__(self, config):
        self.options = config.option
        self.worker = getattr(config, "workerinput", {})
        self.owner = self.worker.get("owner", f"{os.getpid()}-{time.time()}")
        self.has_namespaces = self.worker.get("has_namespaces", False) and os.getppid() == 1
        # The admission of the current module, and the wall and processor time at which that module started.
        self.admission = contextlib.ExitStack()
        self.module_start = None
        self.ends_module = self.has_failed = False

        resources = contextlib.ExitStack()
        config.add_cleanup(resources.close)
        # pytest redirects standard error while a test runs, so the stacks need their own file descriptor.
        target = stacks_path(self.worker["directory"], self.worker["workerid"]) if self.worker else os.dup(2)
        self.stacks = resources.enter_context(open(target, "w"))
        faulthandler.enable(self.stacks)
        resources.callback(faulthandler.disable)
        # The package `support` reads these variables when it is imported, and the tests' child processes inherit them.
        if "MARTLET_TEST_PORT_BASE" not in os.environ or self.worker:
            os.environ["MARTLET_TEST_PORT_BASE"] = str(resources.enter_context(isolation.reserved_port_range()))
        os.environ["MARTLET_BINARY"] = os.path.realpath(self.options.binary)
        os.environ["PYTHONPATH"] = str(ROOT / "Tests" / "Integration")
        os.environ["PYTHONDONTWRITEBYTECODE"] = "1"
        os.environ[isolation.OWNER] = self.owner

    @pytest.hookimpl(wrapper=True)
    def pytest_collection(self):
        """Lets one worker compile the bytecode, and lets the other workers wait for it."""
        with contextlib.ExitStack() as stack:
            if self.worker:
                lock = stack.enter_context(open(os.path.join(self.worker["directory"], "collection"), "a+"))
                fcntl.flock(lock, fcntl.LOCK_EX)
                if os.path.getsize(lock.name):
                    stack.close()
                else:
                    lock.write("compiled")
            return (yield)

    def clocks(self):
        return time.monotonic(), isolation.processor_seconds(self.has_namespaces)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item, nextitem):
        if self.module_start is None:
            if self.worker:
                self.admission.enter_context(admission.admitted(self.worker["directory"], self.worker["workerid"]))
            self.module_start = self.clocks()
        self.has_failed = False
        self.ends_module = nextitem is None or nextitem.path != item.path
        # An exception cannot interrupt a call into librdkafka, so the limit prints all stacks and ends the process.
        faulthandler.dump_traceback_later(self.options.time_limit, file=self.stacks, exit=True)
        try:
            return (yield)
        finally:
            faulthandler.cancel_dump_traceback_later()
            if self.ends_module:
                self.admission.close()
                self.module_start = None

    def pytest_enter_pdb(self):
        faulthandler.cancel_dump_traceback_later()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self, call):
        report = yield
        self.has_failed |= report.failed
        if call.when == "teardown" and self.ends_module and self.module_start:
            report.module_seconds = [end - start for start, end in zip(self.module_start, self.clocks())]
        return report

    def pytest_runtest_logfinish(self):
        # A client that is still alive would keep sending requests to the nodes of later tests, which use the same
        # ports. pytest keeps the last exception for debugging, and its traceback refers to the test instance.
        for name in "last_exc", "last_type", "last_value", "last_traceback":
            vars(sys).pop(name, None)
        if self.has_failed or self.ends_module:
            gc.collect()

    @pytest.fixture(scope="module", autouse=True)
    def isolated_module(self, request):
        """Prevents a module from affecting the next module of the same process."""
        if self.has_namespaces and request.path.parent.name in FOLDERS_WITH_THREAD_POOLS:
            isolation.enter_shared_network_namespace()
        elif self.has_namespaces:
            isolation.enter_new_network_namespace()
        classes = {item.cls for item in request.session.items if item.path == request.path and item.cls}
        attributes = {each: set(vars(each)) for each in classes}
        try:
            with unittest.mock.patch.dict(os.environ):
                yield
                unittest.case.doModuleCleanups()
        finally:
            # `setUpClass` stores clusters and clients in class attributes.
            for each, original in attributes.items():
                for name in set(vars(each)) - original:
                    delattr(each, name)
            isolation.end_processes(self.owner, self.has_namespaces)

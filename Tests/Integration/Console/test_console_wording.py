"""Checks that the console's messages do not refer to the options of a tool, because its users run no tool.

An option may appear only in a complete `martlet` command for a task that the console cannot perform.
"""

import pathlib
import re
import unittest

from support import ROOT
from support.console.console_client import ConsoleClient, start_console

CONSOLE = pathlib.Path(ROOT, "Sources/Console/WebConsole")
REMEDIES = pathlib.Path(ROOT, "Sources/StateMachines/Health/Findings")
# The remedies in these files appear only in a node's log and in the checks of a configuration file or a migration.
TOOL_ONLY = {"Remedy+Configuration.swift", "Remedy+Events.swift", "Remedy+Migration.swift"}
OPTION = re.compile(r"""(?<![\w-])(?<!var\()--[a-z]""")
CONNECTION_ADVICE = re.compile(r"--bootstrap-server|--command-config|martlet console|MARTLET_[A-Z]")


def without_comments(path):
    return re.sub(r"(?m)^ *(//|/?\*).*\n", "", path.read_text())


def has_bare_option(text):
    return bool(OPTION.search(re.sub(r"(martlet |command: `)[^;\n]*", "", text)))


class Wording(unittest.TestCase):
    def test_no_message_in_the_consoles_sources_names_a_command_line_option(self):
        for path in [*CONSOLE.rglob("*.swift"), *CONSOLE.rglob("*.js")]:
            for line in without_comments(path).splitlines():
                self.assertFalse(has_bare_option(line) or CONNECTION_ADVICE.search(line), f"{path.name}: {line}")

    def test_every_remedy_that_names_a_command_line_option_has_its_own_wording_in_the_console(self):
        reworded = set(re.findall(r"(?m)^ +\.(\w+)", (CONSOLE / "Routes/Remedy+Console.swift").read_text()))
        found = set()
        for path in REMEDIES.glob("Remedy+*.swift"):
            declarations = re.findall(
                r"static (?:let|var|func) (\w+)(.*?)(?=\bstatic |\Z)", without_comments(path), re.S
            )
            for name, body in declarations:
                if path.name not in TOOL_ONLY and has_bare_option(body.split("run:")[0]):
                    found.add(name)
        self.assertEqual(found, reworded)

    def test_a_console_whose_cluster_is_down_gives_no_command_line_advice(self):
        console = ConsoleClient(start_console(self, "--bootstrap-server", "127.0.0.1:1", host="0.0.0.0"))
        responses = [console.try_get(route) for route in ("status", "doctor", "schemas", "connectors")]
        responses.append(console.session()["readOnlyReason"])
        self.assertRegex(str(responses), "start the brokers|restart the processes")
        self.assertNotRegex(str(responses), f"{OPTION.pattern}|martlet [a-z]")

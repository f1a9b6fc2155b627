"""Checks that every finding has a test that follows one of its remedies, and that tests run every printed command."""

import ast
import glob
import os
import pathlib
import re
import unittest

from support import ROOT

TABLE = pathlib.Path(ROOT, "Sources/StateMachines/Health/Findings/HealthCheck.swift")
CONFIGURATION_TESTS = "test_configuration_remedies.py"
# The remedies whose commands run in other tests, and not through `follow`. Each value has that test and its arguments.
RUN_ELSEWHERE = {
    "martlet doctor": ("support/remedies.py", '("doctor",)'),
    "martlet doctor --config FILE": (f"Remedies/{CONFIGURATION_TESTS}", '"doctor", "--json", "--config"'),
    "martlet verify": ("Tools/test_tools.py", 'self.tool("verify"'),
    "martlet storage replay-journal": ("Storage/test_power_loss.py", 'run("storage", "replay-journal"'),
    "martlet storage convert-message-format -c FILE": (
        "Storage/test_message_format_conversion.py",
        'run("storage", "convert-message-format"',
    ),
    "martlet features upgrade --release-version": (
        "Storage/test_kafka_directories.py",
        '"upgrade", "--release-version"',
    ),
    "martlet cluster-mirrors --delete": ("Remedies/test_mirror_remedies.py", 'self.mirror.tool, "--delete"'),
    "martlet storage recover-quorum -c FILE --allow-data-loss": (
        "Storage/test_corruption.py",
        "storage recover-quorum",
    ),
}


def checks_of(*enums):
    """Returns the identifiers of the checks in these Swift enums."""
    bodies = [re.search(rf"enum {name}:.*?\n}}", TABLE.read_text(), re.S)[0] for name in enums]
    return {text or name for name, text in re.findall(r'case (\w+)(?: = "(.*)")?', "".join(bodies))}


def declared_in(names):
    """Returns the checks that these test modules declare with `@ends`."""
    text = "".join(pathlib.Path(os.path.dirname(__file__), name).read_text() for name in names)
    return set(re.findall(r'"(.*?)"', "".join(re.findall(r"@ends\((.*?)\)", text, re.S))))


def words_in(swift):
    """Returns the words of the string literals in Swift code, without their interpolations."""
    plain = re.sub(r"\\\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)", "", swift)
    return " ".join("".join(re.findall(r'"(.*?)"', plain)).split())


def printed_commands():
    """Returns the fixed words of the command and of the action of each remedy that has a command."""
    # test_production_checklist.py runs every command that the production checklist prints.
    paths = set(TABLE.parent.glob("Remedy+*.swift")) - {TABLE.with_name("Remedy+Production.swift")}
    text = "".join(path.read_text() for path in sorted(paths))
    remedies = []
    for declaration in re.split(r"\n    (?:package |private )?static ", re.sub(r"(?m)^ *//.*\n", "", text)):
        action, has_command, command = declaration.partition("run:")
        if has_command:
            tool = "martlet cluster-mirrors " if command.lstrip().startswith("command(") else ""
            fixed = re.sub(r'formattedAsShellOption\(\s*".*?"\)', "", command.partition("\n        }")[0])
            remedies.append((tool + words_in(fixed), words_in(action)))
    return remedies


def followed_actions():
    """Returns the regular expressions with which the tests choose the remedies whose commands they run."""
    patterns = []
    for path in pathlib.Path(__file__).parent.glob("test_*_remedies.py"):
        for call in ast.walk(ast.parse(path.read_text())):
            if isinstance(call, ast.Call) and getattr(call.func, "attr", None) == "follow":
                examined = [key for each in call.keywords if each.arg == "examine" for key in each.value.keys]
                patterns += [each.value for each in [call.args[0], *examined] if isinstance(each, ast.Constant)]
    return patterns


class Coverage(unittest.TestCase):
    def test_every_finding_about_a_cluster_has_a_test_of_its_remedy(self):
        modules = set(glob.glob("test_*_remedies.py", root_dir=os.path.dirname(__file__))) - {CONFIGURATION_TESTS}
        self.assertEqual(declared_in(modules), checks_of("HealthCheck", "ProgressCheck"))

    def test_every_finding_about_a_configuration_file_has_a_test_of_its_remedy(self):
        self.assertEqual(declared_in([CONFIGURATION_TESTS]), checks_of("ConfigurationCheck"))

    def test_every_command_that_a_remedy_prints_is_run_by_a_test(self):
        remedies, followed = printed_commands(), "|".join(followed_actions())
        untested = {command for command, _ in remedies} - {
            command for command, action in remedies if re.search(followed, action)
        }
        self.assertEqual(untested, set(RUN_ELSEWHERE))
        for module, arguments in RUN_ELSEWHERE.values():
            self.assertIn(arguments, pathlib.Path(ROOT, "Tests/Integration", module).read_text())

    def test_the_page_about_health_lists_every_check_of_a_cluster(self):
        page = pathlib.Path(ROOT, "docs/operations/health.md").read_text()
        self.assertEqual({check for check in checks_of("HealthCheck") if f"`{check}`" not in page}, set())

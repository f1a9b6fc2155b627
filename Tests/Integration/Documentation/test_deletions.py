"""Checks that no documented block of commands deletes data before it has checked its input.

A reader pastes a whole block into an interactive shell, which continues after an error and expands an unset variable to
nothing. A block that deletes files or volumes must therefore stop at the first error, and must check its variables
before the deletion. Martlet's own commands are not examined, because they check their arguments themselves.
"""

import pathlib
import re
import textwrap
import unittest

from support import ROOT

DELETION = re.compile(
    r"(?m)(?:^|[\s;&|('\"])(?:rm\s|mkfs|wipefs|find\s.*\s-delete|down\s(?:.*\s)?(?:-v|--volumes)\b|prune\b"
    r"|delete\s(?:.*\s)?(?:pvc|pv|persistentvolume\w*|namespace)\b)"
)


def commands_of(block):
    """Returns a block without its comments and line continuations."""
    joined = textwrap.dedent(block).replace("\\\n", " ").replace("&&\n", "&& ")
    return re.sub(r"(?m)(^|\s)#.*", "", joined).strip()


def problems_of(block):
    """Returns the reasons why the block could delete data and then fail."""
    commands = commands_of(block)
    deletion = DELETION.search(commands)
    if not deletion:
        return []
    before = commands[: deletion.start()]
    # Another shell expands the variables in single quotes.
    used = set(re.findall(r"\$\{?([A-Za-z_]\w*)\b(?!:?-)", re.sub(r"'[^']*'", "", commands))) - {"PWD", "HOME"}
    assigned = re.findall(r"(?<!\S)(\w+)=", commands) + re.findall(r"\bfor (\w+) in\b", commands)
    unchecked = used.difference(assigned, re.findall(r"\$\{(\w+):\?", before))
    problems = [f"check ${{{name}:?}} before the deletion" for name in sorted(unchecked)]
    # A final deletion needs no subshell if the block has no variables, or if the deletion depends on a check with &&.
    is_final = "\n" not in commands[deletion.end() :] and (not used or "&&" in before.rpartition("\n")[2])
    if not is_final and not re.fullmatch(r"(?s)\(\n +set -e\w*\n.*\n\)", commands):
        problems.append("enclose the block in parentheses, and start it with set -e")
    return problems


class Deletions(unittest.TestCase):
    def test_no_page_deletes_data_before_it_has_checked_its_input(self):
        pages = [pathlib.Path(ROOT, "README.md"), *pathlib.Path(ROOT, "docs").rglob("*.md")]
        blocks = [
            (page, block)
            for page in pages
            for block in re.findall(r"(?ms)^ *```(?:sh|bash|shell)\n(.*?)^ *```$", page.read_text())
        ]
        self.assertGreater(len(blocks), 100)
        unsafe = [f"{page}: {problems_of(block)}\n{block}" for page, block in blocks if problems_of(block)]
        self.assertFalse(unsafe, "\n".join(unsafe))

    def test_a_variable_must_be_checked_before_the_deletion(self):
        deletion, check = "  docker volume rm data\n", '  : "${time:?}"\n'
        for first, second, count in (check, deletion, 0), (deletion, check, 1), ("", deletion, 1):
            self.assertEqual(len(problems_of(f"(\n  set -e\n{first}{second}  restore $time\n)")), count)

    def test_a_block_that_continues_after_a_deletion_must_stop_at_the_first_error(self):
        for deletion in "rm -r data", "docker compose down -v", "kubectl delete pvc data-0", "find data -delete":
            self.assertEqual(problems_of(deletion), [])
            self.assertEqual(len(problems_of(f"verify\n{deletion}\nrestore")), 1, deletion)

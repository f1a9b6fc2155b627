"""Follows the remedies that `martlet doctor` and `martlet explain` print, as an operator would."""

import os
import subprocess

from support.cluster import BINARY, run
from support.connect.databases import eventually
from support.json_output import document


def paste(cluster, command, *options):
    """Runs a printed command in a shell, with `options` after each tool's name. Returns the command's output."""
    function = f'martlet() {{ tool=$1; shift; "{BINARY}" $tool {" ".join(options)} "$@"; }}'
    done = subprocess.run(
        ["sh", "-c", f"{function}; {command}"],
        text=True,
        capture_output=True,
        timeout=180,
        cwd=cluster.directory,
        env={**os.environ, "MARTLET_BOOTSTRAP_SERVER": cluster.bootstrap},
    )
    return done.stdout + done.stderr


def findings(cluster, check, *options):
    """Returns the findings of `doctor` for one check, or None if `doctor` could not run."""
    done = run("doctor", "--json", "--bootstrap-server", cluster.bootstrap, *options, check=False)
    return None if done.returncode == 1 else [each for each in document(done)["findings"] if each["check"] == check]


def follow(cluster, check, *options, before=lambda: None, **placeholders):
    """Waits for a finding, runs its first command, and waits until the finding is gone. Returns the finding.

    The command must be marked as keeping all data. `before` performs the manual part of the remedy.
    """

    def with_command():
        found = findings(cluster, check, *options) or []
        return [(each, remedy) for each in found for remedy in each["remedies"] if remedy["command"]]

    finding, remedy = eventually(with_command, lambda: f"a command in {findings(cluster, check, *options)}")[0]
    assert not remedy["discardsData"], remedy
    command = remedy["command"]
    for name, value in placeholders.items():
        command = command.replace(name, value)
    before()
    output = paste(cluster, command, *options)
    eventually(lambda: findings(cluster, check, *options) == [], f"the end of {check} after {command}:\n{output}")
    return finding

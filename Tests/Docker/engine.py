"""Compose projects on a real container engine."""

import json
import os
import subprocess
import time
import unittest

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(HERE))
IMAGE = os.environ.setdefault("MARTLET_IMAGE", "martlet")
TIMEOUT = 120


def run(*command, check=True, timeout=TIMEOUT, input="", **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=timeout, input=input, **options)
    if check and done.returncode != 0:
        raise AssertionError(f"{' '.join(command)} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done


def compose_commands():
    """Returns the installed generations of Compose, newest first. Raises an error if Compose is not installed."""
    commands = [
        command
        for command in ("docker compose", "docker-compose")
        if run("sh", "-c", f"{command} version", check=False).returncode == 0
    ]
    if not commands:
        raise RuntimeError("These tests need Docker Compose. Install `docker compose` or `docker-compose`.")
    return commands


class ComposeTest(unittest.TestCase):
    """A test with one Compose project, which is removed with its volumes afterwards."""

    def select(self, file=None, command=None, **variables):
        """Selects a file of `files/`, or the files that `.env` in the repository root names, and starts nothing."""
        self.command = (command or compose_commands()[0]).split()
        self.environment = {**os.environ, "COMPOSE_PROJECT_NAME": "martlet-test", **variables}
        if file:
            self.environment["COMPOSE_FILE"] = os.path.join(HERE, "files", file)
        self.addCleanup(self.compose, "down", "--volumes", "--timeout", "1")

    def up(self, file=None, *services, command=None, **variables):
        """Selects the files as `select` does, and starts their services."""
        self.select(file, command, **variables)
        self.compose("up", "-d", *services, timeout=600)

    def compose(self, *arguments, **options):
        return run(*self.command, *arguments, cwd=ROOT, env=self.environment, **options)

    def execute(self, service, script, **options):
        return self.compose("exec", "-T", service, "bash", "-ec", script, **options)

    def containers(self, service):
        return run(
            "docker",
            "ps",
            "-aq",
            "--filter",
            "label=com.docker.compose.project=martlet-test",
            "--filter",
            f"label=com.docker.compose.service={service}",
        ).stdout.split()

    def states(self, service):
        """The sorted states of a service's containers: `healthy`, `starting`, `exited 1` and so on."""
        states = [
            container["State"] for container in json.loads(run("docker", "inspect", *self.containers(service)).stdout)
        ]
        return sorted(
            f"exited {state['ExitCode']}" if state["Status"] == "exited" else state.get("Health", {}).get("Status", "")
            for state in states
        )

    def logs(self, *services):
        return self.compose("logs", "--no-color", *services).stdout

    def wait_for(self, what, condition):
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            if time.monotonic() > deadline:
                self.fail(f"Timed out waiting for {what}:\n{self.logs()[-6000:]}")
            time.sleep(0.25)

    def wait_until(self, state, *services):
        for service in services:
            self.wait_for(f"{service} to be {state}", lambda: self.states(service) == [state])

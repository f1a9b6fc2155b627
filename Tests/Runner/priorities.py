"""Decides which process tests a time budget may defer, and in which order they run.

A run with a time budget always runs the core tier and every extended test module that is not listed here. A module
may be listed only if it guards neither against data loss nor against unauthorized access.
"""

import hashlib
import os
import subprocess
import typing


class Component(typing.NamedTuple):
    # The prefixes of the paths that implement the component.
    paths: tuple
    # The test modules whose extended tests may be deferred.
    deferrable: tuple


COMPONENTS = {
    "broker": Component(
        ("Sources/Core", "Sources/Formats", "Sources/IO", "Sources/Server", "Sources/StateMachines"),
        (
            "test_client_failover",
            "test_client_telemetry",
            "test_cordoning",
            "test_follower_fetching",
            "test_go_and_c_clients",
            "test_group_racks",
            "test_idle_followers",
            "test_java",
            "test_share_admin",
            "test_streams_groups",
            "test_streams_members",
        ),
    ),
    "console": Component(
        ("Sources/Console",),
        (
            "test_browser_connect",
            "test_browser_failover",
            "test_browser_interaction",
            "test_browser_platform",
            "test_browser_scale",
            "test_console_api",
        ),
    ),
    "examples": Component(
        ("docs/examples", "Sources/Client", "Sources/Streams"),
        ("test_examples", "test_streams_examples", "test_swift_client"),
    ),
    "monitoring": Component(
        ("docker/monitoring", "Sources/Formats/Telemetry", "Sources/Server/Broker/Metrics"),
        ("test_consumer_lag", "test_monitoring"),
    ),
    "packaging": Component(("docker", "Makefile"), ("test_packages",)),
    "schemas": Component(
        ("Sources/Schemas", "Sources/System/CProtobuf"),
        ("test_avro_schema", "test_json_schema", "test_protobuf_schema", "test_schema_console"),
    ),
    "tools": Component(
        ("Sources/Tools", "Sources/Console/Diagnostics"),
        ("test_explain", "test_group_tools", "test_share_tools", "test_tool_errors", "test_tools", "test_up"),
    ),
}
DEFERRABLE = {module for component in COMPONENTS.values() for module in component.deferrable}


def git(*arguments):
    """Returns the output of a git command, or an empty string outside a repository."""
    try:
        done = subprocess.run(["git", *arguments], capture_output=True, text=True, timeout=60)
    except FileNotFoundError:
        return ""
    return done.stdout.strip() if done.returncode == 0 else ""


def current_commit():
    return git("rev-parse", "HEAD")


def changed_paths():
    """Returns the paths that differ from the commit in MARTLET_TEST_BASE, or else from the commit of a day before HEAD."""
    base = git("rev-parse", "--verify", os.environ.get("MARTLET_TEST_BASE", "") + "^{commit}")
    if not base and (newest := git("log", "-1", "--format=%ct")):
        base = git("rev-list", "-1", f"--before=@{int(newest) - 24 * 3600}", "HEAD")
    return git("diff", "--name-only", base).splitlines() if base else []


def in_order(modules, changed, commit):
    """Sorts deferrable modules. The modules of changed components come first. Each commit has another order."""

    def is_affected(module):
        prefixes = tuple(
            path for component in COMPONENTS.values() if module in component.deferrable for path in component.paths
        )
        return any(path.startswith(prefixes) or path.endswith(f"/{module}.py") for path in changed)

    return sorted(
        modules, key=lambda module: (not is_affected(module), hashlib.sha256(f"{commit} {module}".encode()).digest())
    )

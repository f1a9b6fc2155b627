"""DuckDB's command line, for the tests that run the queries of the documentation."""

import importlib.metadata
import importlib.resources
import os
import platform
import sys


def duckdb_environment(home):
    """Returns an environment in which `duckdb` finds in `home` the extensions that it would otherwise download."""
    version = f"v{importlib.metadata.version('duckdb-cli')}"
    machine = {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()]
    os.makedirs(installed := os.path.join(home, ".duckdb", "extensions", version, f"linux_{machine}"))
    for name in "httpfs", "avro", "iceberg":
        file = f"{name}.duckdb_extension"
        packaged = importlib.resources.files(f"duckdb_extension_{name}") / "extensions" / version / file
        os.symlink(packaged, os.path.join(installed, file))
    return os.environ | {"HOME": home, "PATH": f"{sys.prefix}/bin:{os.environ['PATH']}", "no_proxy": "*"}

"""Compiles and starts programs that use Kafka's Java client.

`make java` installs the jars into the Python virtual environment. Programs are compiled once per test run.
"""

import atexit
import functools
import glob
import os
import shutil
import subprocess
import sys
import tempfile

JARS = os.path.join(sys.prefix, "java")


def missing_prerequisite():
    """Returns the reason why Java programs cannot run on this machine, or None if they can."""
    if shutil.which("javac") is None:
        return "no Java compiler is installed"
    if not glob.glob(os.path.join(JARS, "kafka-clients-*.jar")):
        return f"Kafka's client is not in {JARS}: make java"
    return None


@functools.cache
def classes(folder):
    directory = tempfile.mkdtemp(prefix="martlet-java-")
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    subprocess.run(
        [
            "javac",
            "-Xlint:all",
            "-Werror",
            "-cp",
            os.path.join(JARS, "*"),
            "-d",
            directory,
            *glob.glob(os.path.join(folder, "*.java")),
        ],
        check=True,
        timeout=120,
    )
    return directory


def command(folder, program):
    """Returns the command that starts `program` from `folder`. The caller appends the program's arguments."""
    # The programs are too short-lived to benefit from the optimizing JIT compiler.
    return ["java", "-XX:TieredStopAtLevel=1", "-Xmx256m", "-cp", f"{JARS}/*:{classes(folder)}", program]

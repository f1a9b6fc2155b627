"""Compiles and starts programs that use Kafka's Java client.

`make java` installs the jars into the Python virtual environment. The compiled programs are kept in .build/java.
"""

import fcntl
import functools
import glob
import hashlib
import os
import pathlib
import shutil
import subprocess
import sys

from support import ROOT

JARS = os.path.join(sys.prefix, "java")
CACHE = os.path.join(ROOT, ".build", "java")


def missing_prerequisite():
    """Returns the reason why Java programs cannot run on this machine, or None if they can."""
    if shutil.which("javac") is None:
        return "no Java compiler is installed"
    if not glob.glob(os.path.join(JARS, "kafka-clients-*.jar")):
        return f"Kafka's client is not in {JARS}: make java"
    return None


@functools.cache
def classes(folder):
    """Compiles the programs in `folder` unless another test process has done so, and returns their directory."""
    sources = sorted(glob.glob(os.path.join(folder, "*.java")))
    digest = hashlib.sha256(" ".join(sorted(os.listdir(JARS))).encode())
    for source in sources:
        digest.update(pathlib.Path(source).read_bytes())
    directory = os.path.join(CACHE, digest.hexdigest())
    os.makedirs(directory, exist_ok=True)
    with open(f"{directory}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        marker = pathlib.Path(directory, "compiled")
        if not marker.exists():
            compiler = ["javac", "-Xlint:all", "-Werror", "-cp", os.path.join(JARS, "*"), "-d", directory]
            subprocess.run([*compiler, *sources], check=True, timeout=300)
            marker.touch()
    return directory


def command(folder, program):
    """Returns the command that starts `program` from `folder`. The caller appends the program's arguments."""
    # The programs are too short-lived to benefit from the optimizing JIT compiler.
    return ["java", "-XX:TieredStopAtLevel=1", "-Xmx256m", "-cp", f"{JARS}/*:{classes(folder)}", program]

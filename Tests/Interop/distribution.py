"""Runs the servers, tools and libraries of the Apache Kafka distribution in KAFKA_HOME.

As a script, this module prints the distribution's version, or exits with the reason why the tests cannot run.
"""

import atexit
import base64
import functools
import glob
import hashlib
import os
import re
import select
import shutil
import subprocess
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
HOME = os.path.realpath(os.environ["KAFKA_HOME"]) if os.environ.get("KAFKA_HOME") else ""
CACHE = os.path.join(HERE, "..", "..", ".build", "interop")
# The JVMs are small and short-lived, so these options minimize their start-up time.
JVM_OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xms64m", "-Xlog:disable"]
LOG_OPTIONS = ["-Dlog4j2.disable.jmx=true", f"-Dlog4j2.configurationFile={HERE}/log4j2.properties"]
TOOL_TIMEOUT = 180


def jars():
    return sorted(glob.glob(os.path.join(HOME, "libs", "*.jar")))


def version():
    """Returns the distribution's version, such as "4.3.1", or None if HOME has no Kafka broker."""
    matches = (re.fullmatch(r"kafka_[\d.]+-(\d+\.\d+\.\d+)(?:-SNAPSHOT)?\.jar", os.path.basename(j)) for j in jars())
    return next((match[1] for match in matches if match), None)


def release():
    """Returns the major and minor version as numbers, such as (4, 3)."""
    return tuple(map(int, version().split(".")[:2]))


def missing_prerequisite():
    """Returns the reason why the tests cannot run, or None if they can."""
    if not HOME:
        return "KAFKA_HOME is not set"
    if version() is None:
        return f"{HOME} is not a Kafka distribution, because it has no libs/kafka_*.jar"
    if release()[0] != 4:
        return f"{HOME} contains Kafka {version()}"
    if shutil.which("javac") is None:
        return "no JDK is installed"
    return None


@functools.cache
def cache_directory():
    """Returns the directory for the files that are derived from this distribution and this JDK."""
    inputs = [(path, os.path.getmtime(path)) for path in [*jars(), os.path.realpath(shutil.which("java"))]]
    path = os.path.abspath(os.path.join(CACHE, f"{version()}-{hashlib.sha256(repr(inputs).encode()).hexdigest()[:12]}"))
    os.makedirs(path, exist_ok=True)
    return path


def class_archive():
    """Returns the path of the class-data sharing archive. The first broker that stops cleanly writes the file."""
    return os.path.join(cache_directory(), "classes.jsa")


def java(main_class, *, classes=None, heap="256m", log_level="INFO", archive_to=None, default_flags=False):
    """Returns the command that starts `main_class`. The caller appends the program's arguments.

    With `default_flags`, the JVM chooses its own heap size, garbage collector and compilers, as a benchmark needs.
    """
    sharing = f"-XX:ArchiveClassesAtExit={archive_to}" if archive_to else f"-XX:SharedArchiveFile={class_archive()}"
    use_sharing = archive_to or os.path.exists(class_archive())
    tuning = [] if default_flags else [*JVM_OPTIONS, *([sharing] if use_sharing else []), f"-Xmx{heap}"]
    return [
        "java",
        *tuning,
        *LOG_OPTIONS,
        f"-Dlevel={log_level}",
        "-cp",
        ":".join([*jars(), *([classes] if classes else [])]),
        main_class,
    ]


def program(name, **options):
    """Compiles Programs/NAME.java against the distribution if necessary, and returns the command that starts it."""
    source = os.path.join(HERE, "Programs", f"{name}.java")
    with open(source, "rb") as file:
        classes = os.path.join(cache_directory(), f"{name}-{hashlib.sha256(file.read()).hexdigest()[:12]}")
    if not os.path.isdir(classes):
        partial = tempfile.mkdtemp(dir=cache_directory())
        subprocess.run(
            [
                "javac",
                "-J-XX:TieredStopAtLevel=1",
                "-J-XX:+UseSerialGC",
                "-proc:none",
                "-cp",
                ":".join(jars()),
                "-d",
                partial,
                source,
            ],
            check=True,
            timeout=300,
        )
        # A concurrent run may have compiled the same program.
        if os.path.isdir(classes):
            shutil.rmtree(partial)
        else:
            os.rename(partial, classes)
    return java(name, classes=classes, **options)


def main_class(script):
    """Returns the class that bin/SCRIPT.sh starts. Tools move between packages from one release to the next."""
    with open(os.path.join(HOME, "bin", f"{script}.sh")) as file:
        return re.search(r'kafka-run-class\.sh"? (?:\$\w+ )?([\w.]+)', file.read())[1]


@functools.cache
def tool_server():
    process = subprocess.Popen(program("ToolServer", log_level="OFF"), stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    atexit.register(lambda: (process.kill(), process.communicate()))
    return process


def tool(name, *arguments, check=True):
    """Runs Kafka's bin/kafka-NAME.sh, and returns a completed process. All calls share one JVM."""
    server = tool_server()
    words = [main_class(f"kafka-{name}"), *arguments]
    server.stdin.write(b" ".join(base64.b64encode(word.encode()) for word in words) + b"\n")
    server.stdin.flush()
    if not select.select([server.stdout], [], [], TOOL_TIMEOUT)[0] or not (line := server.stdout.readline()):
        server.kill()
        tool_server.cache_clear()
        raise AssertionError(f"kafka-{name} {' '.join(arguments)} ended its JVM or ran for more than {TOOL_TIMEOUT} s")
    status, output, errors = line.rstrip(b"\n").split(b" ")
    done = subprocess.CompletedProcess(
        words, int(status), base64.b64decode(output).decode(), base64.b64decode(errors).decode()
    )
    if check and done.returncode != 0:
        raise AssertionError(f"kafka-{name} {' '.join(arguments)} exited {done.returncode}\n{done.stdout}{done.stderr}")
    return done


if __name__ == "__main__":
    if reason := missing_prerequisite():
        sys.exit(
            f"The interoperability tests DID NOT RUN: {reason}.\n"
            "They need a JDK and an extracted Apache Kafka 4.x distribution. Add KAFKA_HOME=DIRECTORY to the command."
        )
    print(f"Apache Kafka {version()}")

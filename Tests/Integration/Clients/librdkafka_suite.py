"""Runs librdkafka's test suite, from Debian's source package, against three nodes.

usage: librdkafka_suite.py DIRECTORY [TEST...]

The script downloads, builds and runs the tests in DIRECTORY, and leaves their output there. TEST is a test number, such
as 0081. A full run takes half an hour. The exit status is 0 if all tests pass. Tests that also fail against Kafka 4 are
skipped and listed.
"""

import glob
import os
import subprocess
import sys

from support import ROOT
from support.cluster import BINARY, Cluster, run
from support.security.logins import OPEN_AUTHORIZER

ARCHIVE = "deb-src http://deb.debian.org/debian bookworm main\n"
JARS = os.path.join(ROOT, ".venv", "java", "*.jar")
LEFT_OUT = {
    "0052": "writes with versions of Produce that Kafka 4.0 took out",
    "0077": "wants segments below a mebibyte, the least since Kafka 4.0",
    "0092": "changes the format of messages, which Kafka 4.0 made one",
    "0129": "wants segments below a mebibyte, the least since Kafka 4.0",
}
# With any broker, a consumer whose topic was deleted hangs when it is destroyed (librdkafka issue 4362). The subtests
# of 0113 that are not affected run one by one. Test 0098 occasionally hits the same bug: its log ends with "partition
# count changed from 1 to 0", and it fails after six minutes.
PARTS = {
    "0113": [
        "b_subscribe",
        "c_subscribe",
        "d_change",
        "e_change",
        "f_assign",
        "g_incremental",
        "k_add",
        "l_unsubscribe",
        "m_unsubscribe",
        "o_java",
        "s_subscribe",
        "t_max",
        "u_multiple",
        "v_commit",
        "x_incremental",
    ]
}


def fetch(directory):
    """Downloads and extracts the sources and returns their path. Does not modify the system's package lists."""
    found = glob.glob(os.path.join(directory, "librdkafka-*", "tests"))
    if found:
        return os.path.dirname(found[0])
    lists = os.path.join(directory, "lists")
    os.makedirs(os.path.join(lists, "partial"), exist_ok=True)
    with open(os.path.join(directory, "sources.list"), "w") as file:
        file.write(ARCHIVE)
    options = [
        "-qq",
        "-o",
        f"Dir::Etc::SourceList={file.name}",
        "-o",
        "Dir::Etc::SourceParts=/dev/null",
        "-o",
        f"Dir::State::Lists={lists}",
    ]
    for command in (["update"], ["source", "--download-only", "librdkafka"]):
        subprocess.run(["apt-get", *options, *command], cwd=directory, check=True)
    archive = glob.glob(os.path.join(directory, "librdkafka_*.orig.tar.*"))[0]
    subprocess.run(["tar", "xf", archive], cwd=directory, check=True)
    return fetch(directory)


def build(sources):
    """Builds the library, the tests and a Kafka home directory with Martlet's tools and Kafka's Java client."""
    home = os.path.join(sources, "kafka")
    os.makedirs(os.path.join(home, "bin"), exist_ok=True)
    os.makedirs(os.path.join(home, "libs"), exist_ok=True)
    wanted = [(BINARY, "bin/" + name) for name in run("reference", "names").stdout.split()]
    wanted += [(os.path.abspath(jar), "libs/" + os.path.basename(jar)) for jar in glob.glob(JARS)]
    for target, name in wanted:
        if not os.path.lexists(os.path.join(home, name)):
            os.symlink(target, os.path.join(home, name))
    # Martlet's kafka-run-class.sh runs only Kafka's tools, so replace it with a script that runs any Java class.
    script = os.path.join(home, "bin", "kafka-run-class.sh")
    if os.path.lexists(script):
        os.unlink(script)
    with open(script, "w") as file:
        file.write(f'#!/bin/sh\nexec java -cp "$CLASSPATH:{home}/libs/*" "$@"\n')
    os.chmod(script, 0o755)
    tests = os.path.join(sources, "tests")
    steps = [
        (sources, ["make", "-C", "src"]),
        (sources, ["make", "-C", "src-cpp"]),
        (tests, ["make", "build"]),
        (tests, ["make", "java", f"KAFKA_PATH={home}"]),
    ]
    if not os.path.exists(os.path.join(sources, "config.h")):
        steps.insert(0, (sources, ["./configure", "--disable-syslog"]))
    with open(os.path.join(sources, "build.log"), "w") as log:
        print(f"building; see {log.name}", flush=True)
        for place, command in steps:
            subprocess.run(command, cwd=place, stdout=log, stderr=log, check=True)
    return home


def run_test(tests, environment, test, part=""):
    """Runs one test, or all tests if `test` is empty. Returns True on success."""
    name = "-".join(word for word in (test or "all", part) if word)
    path = os.path.join(tests, f"{name}.log")
    with open(path, "w") as log:
        # Run the tests one at a time (-p1), because parallel tests close each other's sockets.
        done = subprocess.run(
            ["./test-runner", "-L", "-p1"],
            cwd=tests,
            stdout=log,
            stderr=log,
            env={**environment, "TESTS": test, "SUBTESTS": part},
        )
    with open(path, errors="replace") as log:
        for line in log:
            if "TEST FAILURE" in line:
                print(line.strip(), next(log, "").strip(), next(log, "").strip(), sep="\n")
    print(f"{name}: {'passed' if done.returncode == 0 else 'FAILED'}, see {path}", flush=True)
    return done.returncode == 0


def main():
    directory, *chosen = sys.argv[1:] or sys.exit(__doc__)
    directory = os.path.abspath(directory)
    os.makedirs(directory, exist_ok=True)
    sources = fetch(directory)
    home = build(sources)
    tests = os.path.join(sources, "tests")
    for test, reason in LEFT_OUT.items():
        print(f"{test}: skipped, it {reason}")
    with Cluster(
        3,
        num_partitions=4,
        auto_create_topics_enable="true",
        replica_selector_class="org.apache.kafka.common.replica.RackAwareReplicaSelector",
        **OPEN_AUTHORIZER,
    ) as cluster:
        for number, node in cluster.nodes.items():
            node.properties["broker.rack"] = f"RACK{number}"
            node.write_config()
        cluster.start()
        with open(os.path.join(tests, "test.conf"), "w") as file:
            file.write(f"metadata.broker.list={cluster.bootstrap}\ntest.timeout.multiplier=3\ntest.topic.random=true\n")
        environment = {
            **os.environ,
            "KAFKA_PATH": home,
            "BROKERS": cluster.bootstrap,
            "TEST_KAFKA_VERSION": "3.4.0",
            "LD_LIBRARY_PATH": "../src:../src-cpp",
            "TESTS_SKIP": ",".join([*LEFT_OUT, *PARTS]),
        }
        passed = [run_test(tests, environment, test) for test in chosen or [""] if test not in PARTS]
        environment["TESTS_SKIP"] = ""
        passed += [
            run_test(tests, environment, test, part)
            for test, parts in PARTS.items()
            if not chosen or test in chosen
            for part in parts
        ]
    sys.exit(0 if all(passed) else 1)


if __name__ == "__main__":
    main()

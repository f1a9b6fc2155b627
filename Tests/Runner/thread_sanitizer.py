"""Runs the process tests that exercise the broker's threads on a binary that was built with `--sanitize=thread`.

`make thread-sanitizer` calls this script. The script prints every report of ThreadSanitizer. The exit status is 0 only
if the tests have passed and no server has written a report.
"""

import argparse
import os
import pathlib
import shlex
import shutil
import subprocess
import sys

from tiers import PROCESS_TESTS, ROOT

DIRECTORY = ROOT / ".build" / "thread-sanitizer"
TESTS = (
    # Replication, groups, transactions and compaction with eight event loops.
    "Cluster/test_event_loops.py::EightLoops",
    # The journal and the write-back queue.
    "Storage/test_power_loss.py::JournalPowerLoss::test_journaled_records_survive_power_loss_on_ext4",
    # Truncation, whose syncs run on the flusher.
    "Storage/test_power_loss.py::PowerLoss::test_power_loss_after_log_truncation_loses_no_acknowledged_record",
    # Moves between log directories.
    "Storage/test_log_directories.py::Moves",
    # Failover of partition leaders and of the quorum's leader.
    "Replication/test_failover.py",
)
# The runtime library is not instrumented. The sanitizer would see its calls of `memcpy` and `free`, but not the atomic
# operations that order these calls.
SUPPRESSIONS = "called_from_lib:libswiftCore.so\n"


def write_launcher(binary, tools):
    """Returns the path of a script that starts a server with the sanitized `binary`, and a tool with `tools`."""
    annotations, suppressions, launcher = (DIRECTORY / name for name in ("annotations.so", "suppressions", "martlet"))
    source = pathlib.Path(__file__).with_suffix(".c")
    # Only Clang supports Swift's calling convention. The Swift toolchain contains Clang.
    subprocess.run(["clang", "-O2", "-shared", "-fPIC", source, "-o", annotations], check=True)
    suppressions.write_text(SUPPRESSIONS)
    # A server continues after a report, so that one run finds all races. The tests kill most servers, so the reports
    # are detected by their files and not by an exit status.
    options = f"log_path={DIRECTORY / 'report'} suppressions={suppressions} exitcode=0 report_thread_leaks=0"
    launcher.write_text(
        "#!/bin/sh\n"
        f'[ "$1" = server-start ] || TSAN_OPTIONS=report_bugs=0 exec {shlex.quote(tools)} "$@"\n'
        f'export TSAN_OPTIONS={shlex.quote(options)} LD_PRELOAD={shlex.quote(str(annotations))}" $LD_PRELOAD"\n'
        f'exec {shlex.quote(binary)} "$@"\n'
    )
    launcher.chmod(0o755)
    return launcher


def print_reports():
    """Prints the reports with demangled names, and returns the number of processes that have written a report."""
    paths = sorted(DIRECTORY.glob("report.*"))
    for path in paths:
        print(f"--- {path}", flush=True)
        subprocess.run(["swift", "demangle", "--simplified"], input=path.read_bytes(), check=True)
    return len(paths)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=os.path.abspath, help="the binary with the sanitizer")
    parser.add_argument("tests", nargs="*", default=TESTS, help=f"tests below {PROCESS_TESTS} that replace the list")
    parser.add_argument("--tools", type=os.path.abspath, help="a faster binary for the tests' command-line tools")
    options = parser.parse_args()
    if b"__tsan_init" not in pathlib.Path(options.binary).read_bytes():
        parser.error(f"{options.binary} was not built with --sanitize=thread.")
    if DIRECTORY.exists():
        shutil.rmtree(DIRECTORY)
    DIRECTORY.mkdir(parents=True)
    launcher = write_launcher(options.binary, options.tools or options.binary)
    tests = [f"{PROCESS_TESTS}/{test}" for test in options.tests]
    try:
        status = subprocess.run([sys.executable, "-m", "pytest", f"--binary={launcher}", *tests], cwd=ROOT).returncode
    finally:
        reports = print_reports()
    print(f"The tests have {'failed' if status else 'passed'}. ThreadSanitizer has reported on {reports} processes.")
    return 1 if status or reports else 0


if __name__ == "__main__":
    sys.exit(main())

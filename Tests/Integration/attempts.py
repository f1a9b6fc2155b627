"""A wrapper around unittest's command line that can retry failed integration tests.

With MARTLET_ATTEMPTS=2, failed tests run once more after all others have finished. A test that passes then is reported
as flaky with its first failure, and does not fail the run. If a process crashed, nothing is retried.
"""

import os
import re
import sys
import unittest


# Matches Swift's fatal error message, and exits caused by SIGILL, SIGTRAP, SIGABRT or SIGSEGV.
TRAP = re.compile(r"Fatal error|exited -(?:4|5|6|11)\b")


def failed(result):
    """Maps the unittest name of each failed test, class or module to its traceback."""
    output = {}
    for test, trace in result.failures + result.errors:
        # "setUpClass (module.Class)" stands for all tests of the class. A subtest's ID has its parameters after the
        # name.
        whole = re.fullmatch(r"(?:setUp|tearDown)(?:Class|Module) \((.*)\)", test.id())
        output.setdefault(whole[1] if whole else test.id().split()[0], trace)
    return output


def main():
    first = unittest.main(module=None, argv=["unittest", *sys.argv[1:]], exit=False).result
    if first.wasSuccessful():
        return 0
    output = failed(first)
    if int(os.environ.get("MARTLET_ATTEMPTS", "1")) < 2 or any(map(TRAP.search, output.values())):
        return 1
    print(f"\nRetrying: {', '.join(output)}", file=sys.stderr)
    second = unittest.TextTestRunner(verbosity=2).run(unittest.defaultTestLoader.loadTestsFromNames(output))
    for name in output.keys() - failed(second).keys():
        print(f"UNSTEADY: {name} passed on retry. First failure:\n{output[name]}", file=sys.stderr)
    return 0 if second.wasSuccessful() else 1


if __name__ == "__main__":
    # Import from the working directory, as `python -m unittest` does.
    sys.path[0] = os.getcwd()
    sys.exit(main())

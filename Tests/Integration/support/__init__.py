"""The code that the process tests, the benchmarks and the fuzzers share. Test modules never import each other."""

import os

ROOT = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
# The sources of the client programs and libraries that the tests compile or start.
TEST_PROGRAMS = os.path.join(ROOT, "Tests", "Integration", "Programs")
JAVA_PROGRAMS = os.path.join(TEST_PROGRAMS, "java")

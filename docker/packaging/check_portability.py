#!/usr/bin/env python3
"""docker/packaging/check_portability.py EXECUTABLE [LIBRARY...]: fails unless the files run on glibc 2.34.

The libraries are those that the tarball and the wheel contain. The files may need only each other and the libraries of
glibc and GCC. Decision 0302 explains the limits.
"""

import os
import re
import subprocess
import sys

SYSTEM_LIBRARIES = re.compile(r"(ld-linux-[\w-]+|lib(c|m|dl|rt|pthread|resolv|stdc\+\+|gcc_s))\.so\.\d+")
# The newest symbol versions of RHEL 9.0, which has glibc 2.34 and GCC 11.
VERSIONS_MAX = {"GLIBC": "2.34", "GLIBCXX": "3.4.29", "CXXABI": "1.3.13", "GCC": "11.0"}
# The executable must also run with the system's OpenSSL, which can be any version from 3.0.0 on.
EXECUTABLE_VERSIONS_MAX = {**VERSIONS_MAX, "OPENSSL": "3.0.0"}


def is_newer(version, limit):
    """Compares two dotted versions. A version that is not a number, such as that of GLIBC_ABI_DT_RELR, is newer."""
    if not re.fullmatch(r"[\d.]+", version):
        return True
    return [int(part) for part in version.split(".")] > [int(part) for part in limit.split(".")]


def problems(path, bundled, versions_max):
    """Yields a sentence for each library and each symbol version that the file must not need."""
    name = os.path.basename(path)
    command = ["objdump", "--private-headers", "--dynamic-syms", path]
    listing = subprocess.check_output(command, text=True, env={**os.environ, "LC_ALL": "C"})
    for library in re.findall(r"(?m)^ +NEEDED +(\S+)$", listing):
        if library not in bundled and not SYSTEM_LIBRARIES.fullmatch(library):
            yield f"{name} needs the unexpected library {library}."
    # These lines form the section "Version References".
    for family, version in re.findall(r"(?m)^ +0x\w+ 0x\w+ \d+ ([A-Z]+)_(\S+)$", listing):
        if family in versions_max and is_newer(version, versions_max[family]):
            symbols = re.findall(rf"(?m)\(?{family}_{re.escape(version)}\)? +(\S+)$", listing)
            users = f" for {', '.join(sorted(symbols))}" if symbols else ""
            yield f"{name} needs {family}_{version}{users}, but the limit is {family}_{versions_max[family]}."


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    executable, *libraries = sys.argv[1:]
    bundled = {os.path.basename(library) for library in libraries}
    found = list(problems(executable, bundled, EXECUTABLE_VERSIONS_MAX))
    for library in libraries:
        found += problems(library, bundled, VERSIONS_MAX)
    if found:
        sys.exit(
            "\n  ".join(["The packages would not run on every distribution with glibc 2.34:", *found])
            + "\nPackage a binary that `make build` compiled on Debian 12. If this is such a binary, avoid the new"
            " symbol, or add the new library to docker/packaging/bundle-libraries."
        )


if __name__ == "__main__":
    main()

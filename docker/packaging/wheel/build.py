#!/usr/bin/env python3
"""docker/packaging/wheel/build.py PREFIX VERSION DIRECTORY: writes the Python wheel to DIRECTORY, and prints its name.

PREFIX is the content of the tarball. The executable is a script of the wheel, so an installer copies it to the
environment's bin directory, and the command `martlet` starts no Python interpreter. The format is that of PEP 427.
"""

import base64
import hashlib
import os
import pathlib
import platform
import runpy
import stat
import sys
import time
import zipfile

SOURCES = pathlib.Path(__file__).resolve().parent
GLIBC_VERSION = runpy.run_path(SOURCES.parent / "check_portability.py")["VERSIONS_MAX"]["GLIBC"]
TAG = f"py3-none-manylinux_{GLIBC_VERSION.replace('.', '_')}_{platform.machine()}"
# The ZIP format cannot represent a time before 1980.
TIME_MIN = 315_532_800


def files_below(directory, destination, pattern="*"):
    """Yields the name in the wheel and the content of each matching file below a directory."""
    for path in sorted(directory.rglob(pattern)):
        if path.is_file():
            yield f"{destination}/{path.relative_to(directory)}", path.read_bytes()


def contents(prefix, version):
    """Yields the name and the content of each file of the wheel, except for RECORD."""
    data, info = f"martlet-{version}.data", f"martlet-{version}.dist-info"
    yield from files_below(SOURCES / "martlet", "martlet", "*.py")
    yield f"{data}/scripts/martlet", (prefix / "bin/martlet").read_bytes()
    yield from files_below(prefix / "lib", f"{data}/data/lib")
    for name in "LICENSE", "NOTICE":
        yield f"{info}/licenses/{name}", (prefix / name).read_bytes()
    yield from files_below(prefix / "share/doc/martlet/licenses", f"{info}/licenses")
    yield f"{info}/METADATA", (SOURCES / "METADATA").read_text().replace("@VERSION@", version).encode()
    yield f"{info}/entry_points.txt", (SOURCES / "entry_points.txt").read_bytes()
    yield f"{info}/WHEEL", f"Wheel-Version: 1.0\nGenerator: martlet\nRoot-Is-Purelib: false\nTag: {TAG}\n".encode()


def add(wheel, name, content):
    modified = max(int(os.environ.get("SOURCE_DATE_EPOCH", time.time())), TIME_MIN)
    entry = zipfile.ZipInfo(name, time.gmtime(modified)[:6])
    entry.external_attr = (stat.S_IFREG | (0o755 if ".data/scripts/" in name else 0o644)) << 16
    wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)


def main():
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    prefix, version, directory = sys.argv[1:]
    path = pathlib.Path(directory, f"martlet-{version}-{TAG}.whl")
    record_name, record = f"martlet-{version}.dist-info/RECORD", ""
    with zipfile.ZipFile(path, "w") as wheel:
        for name, content in contents(pathlib.Path(prefix), version):
            add(wheel, name, content)
            digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")
            record += f"{name},sha256={digest},{len(content)}\n"
        add(wheel, record_name, f"{record}{record_name},,\n".encode())
    print(path.name)


if __name__ == "__main__":
    main()

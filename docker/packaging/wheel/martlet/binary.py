"""Locates the `martlet` executable."""

import importlib.metadata
import os


def path() -> str:
    """Returns the value of MARTLET_BINARY if that variable is set, and otherwise the path of the bundled executable."""
    if configured := os.environ.get("MARTLET_BINARY"):
        return configured
    # The installer chooses the directory for executables, and records it in the list of the installed files.
    for distribution in importlib.metadata.distributions(name="martlet"):
        for file in distribution.files or []:
            if file.name == "martlet" and os.path.isfile(located := file.locate()):
                return os.path.realpath(located)
    raise FileNotFoundError(
        "The martlet executable was not found, because this Python package was not installed from the wheel. "
        "Install the wheel, or set MARTLET_BINARY to the path of the executable."
    )

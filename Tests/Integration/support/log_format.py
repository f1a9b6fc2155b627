"""Finds Swift's debug formatting in a server log. `Cluster.stop` applies it to every node of every test."""

import glob
import os
import re

from support import ROOT

SOURCES = os.path.join(ROOT, "Sources")
MODULES = "|".join(["Swift", *sorted(map(os.path.basename, glob.glob(os.path.join(SOURCES, "*", "[A-Z]*"))))])
# A line of the server's own log. Other lines, such as a backtrace, are not checked.
LOG_LINE = re.compile(r"\d{4}-\d\d-\d\dT\S+Z [A-Z]+ (.*)")
DEBUG_FORMAT = re.compile(
    rf"(?<![\w./-])(?:_Martlet_?)?(?:{MODULES})\.[A-Z]\w*[.(]"  # _MartletPorts.CloseReason.closedByPeer
    r"|\bOptional\(|\(rawValue: "
    r"|\d\.\d+(?:e-?\d+)? seconds"  # a Duration
    r"|=-?\d+\.\d+(?:e-?\d+)?(?: |$)"
)  # a Double
# The audit log repeats the parameters of a request as the client wrote them.
AUDITED_NUMBER = re.compile(r" request\.\w+=-?[\d.e-]+(?= |$)")


def offending_lines(lines):
    """Returns the log lines that contain a Swift type name or an unformatted floating-point number."""
    return [
        line
        for line in lines
        if (match := LOG_LINE.match(line)) and DEBUG_FORMAT.search(AUDITED_NUMBER.sub("", match[1]))
    ]

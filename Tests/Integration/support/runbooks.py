"""Runs the commands of the pages in docs/operations, and compares their output with the pages."""

import os
import re
import signal

from support.pages import BASE, Page, on_our_ports, play

# The timeout in seconds for one block. Some blocks wait for the ISR to recover or for replicas to be copied.
LIMIT = 180


def masked(line):
    """Converts a line of output to a regex that accepts any numbers, any whitespace, and any text for an ellipsis."""

    def pattern(piece):
        if piece[0].isdigit():
            return r"\d+"
        return r"\s+" if piece[0].isspace() else ".*" if piece == "…" else re.escape(piece)

    return "".join(pattern(piece) for piece in re.findall(r"\d+|\s+|…|[^\d\s…]+", line))


class RunbookPage(Page):
    """The base class of the tests that run the commands of a page in docs/operations."""

    def setUp(self):
        super().setUp()
        self.addCleanup(self.end_what_pages_started)

    def end_what_pages_started(self):
        """Kills the processes running in this test's directory, such as nodes and producers that a page left behind."""
        for name in filter(str.isdigit, os.listdir("/proc")):
            try:
                place = os.readlink(f"/proc/{name}/cwd")
                if place == self.directory:
                    os.kill(int(name), signal.SIGKILL)
            except (FileNotFoundError, ProcessLookupError, PermissionError):
                continue

    def ours(self, text):
        """Replaces the page's ports and directories with those of this test run."""
        text = text.replace("/var/lib/martlet", os.path.join(self.directory, "var"))
        # Use absolute paths, so that pgrep does not match the nodes of other test runs.
        text = text.replace("$PWD/martlet-data", "martlet-data")
        text = text.replace("martlet-data", os.path.join(self.directory, "martlet-data"))
        text = text.replace("cluster-configs/", os.path.join(self.directory, "cluster-configs") + "/")
        return on_our_ports(text)

    def play(self, page, heading=None, prelude=""):
        """Runs the commands of a page, or of one section, after `prelude`. Returns their output by heading."""
        output = {}
        for block in play(page):
            if heading not in (None, block.heading):
                continue
            # The commands that show a symptom exit with the code of the verdict.
            script = block.script + " || true" * (block.heading == "Recognize")
            response = self.shell(f"exec 2>&1\n{self.path}{self.ours(prelude + script)}", timeout=LIMIT)
            for line in block.output:
                self.assertRegex(response, masked(self.ours(line)), f"{page}, of\n{block.script}")
            output[block.heading] = output.get(block.heading, "") + response
        self.assertTrue(output, f"{page} has no commands under {heading}")
        return output

    def nodes(self, number=3):
        self.up(BASE, "--nodes", str(number), directory=os.path.join(self.directory, "martlet-data"))

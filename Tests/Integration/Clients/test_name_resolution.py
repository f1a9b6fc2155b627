"""Tests that the Swift client keeps resolving the name of a bootstrap server until the name exists (KIP-909)."""

import os
import pathlib
import socket
import subprocess
import unittest

from support.bridged_cluster import isolated, shell
from support.cluster import BINARY, Cluster

TIMEOUT = 60
# A lookup sends at most two queries, for IPv4 and IPv6, so the client fails at least three lookups.
REJECTED_QUERIES = 6


class BootstrapResolution(unittest.TestCase):
    def replace_file(self, path, directory, text):
        """Mounts a new file over `path` in the test's mount namespace, and returns the new file."""
        replacement = pathlib.Path(directory, os.path.basename(path))
        replacement.write_text(text)
        # Without a resolv.conf, the C library already uses the name server at 127.0.0.1.
        if os.path.exists(path):
            shell(f"mount --bind {replacement} {path}")
        return replacement

    @isolated
    def test_a_client_that_starts_before_the_bootstrap_name_exists_connects_once_the_name_resolves(self):
        shell("ip link set lo up")
        cluster = self.enterContext(Cluster(1)).start(TIMEOUT)
        cluster.create_topic("orders")
        hosts = self.replace_file("/etc/hosts", cluster.directory, "127.0.0.1 localhost\n")
        self.replace_file("/etc/resolv.conf", cluster.directory, "nameserver 127.0.0.1\nsearch .\noptions timeout:1\n")
        name_server = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        name_server.bind(("127.0.0.1", 53))
        name_server.settimeout(TIMEOUT)

        command = [BINARY, "topics", "--bootstrap-server", f"late.example:{cluster.port(1)}", "--list"]
        tool = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        self.addCleanup(tool.kill)
        for _ in range(REJECTED_QUERIES):
            query, sender = name_server.recvfrom(512)
            self.assertIn(b"\4late\7example", query)
            # The flags 0x8183 turn the query into a response with the code NXDOMAIN.
            name_server.sendto(query[:2] + b"\x81\x83" + query[4:], sender)
        self.assertIsNone(tool.poll(), "The tool exited after a failed lookup.")

        hosts.write_text("127.0.0.1 localhost late.example\n")
        name_server.close()
        output, errors = tool.communicate(timeout=TIMEOUT)
        self.assertEqual((tool.returncode, output.split()), (0, ["orders"]), errors)


if __name__ == "__main__":
    unittest.main()

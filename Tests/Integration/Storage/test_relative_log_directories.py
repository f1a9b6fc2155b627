"""Tests a broker whose `log.dirs` has relative paths."""

import os
import subprocess
import unittest

from support.clients.raw_client import RawClient
from support.cluster import Cluster


class RelativeLogDirectories(unittest.TestCase):
    def test_admin_requests_name_a_relative_log_directory_by_its_absolute_path(self):
        with Cluster(1, log_dirs="first,second/") as cluster:
            node, root = cluster.nodes[1], os.path.realpath(cluster.directory)
            node.prefix = ["env", f"--chdir={root}"]
            formatting = ["storage", "format", "-t", cluster.cluster_id, "-c", node.config]
            subprocess.run([*node.prefix, node.binary, *formatting], check=True, capture_output=True)
            node.start()
            node.wait_ready()
            with RawClient(node.port) as connection:
                connection.create_topic("orders")
                described = connection.call("DescribeLogDirs", 4, Topics=None)["Results"]
                self.assertEqual([result["LogDir"] for result in described], [f"{root}/first", f"{root}/second"])
                move = [{"Path": f"{root}/second", "Topics": [{"Name": "orders", "Partitions": [0]}]}]
                (result,) = connection.call("AlterReplicaLogDirs", 2, Dirs=move)["Results"]
                self.assertEqual(result["Partitions"][0]["ErrorCode"], 0)

"""The example docs/examples/postgres-to-s3, whose worker runs in the image. It pulls PostgreSQL and SeaweedFS."""

import os

from engine import ROOT, ComposeTest

OBJECT = "http://s3:8888/buckets/archive/topics/shop.public.orders/partition=0/shop.public.orders+0+0000000000.json"


class PostgresToS3(ComposeTest):
    def test_the_rows_of_the_table_reach_the_bucket(self):
        self.up(os.path.join(ROOT, "docs", "examples", "postgres-to-s3", "compose.yaml"))
        self.wait_until("exited 0", "setup")
        self.wait_for(
            "the first object",
            lambda: '"customer":"bob"' in self.execute("connect", f"curl -s '{OBJECT}'", check=False).stdout,
        )
        self.assertEqual(self.execute("connect", "martlet connect list").stdout.count("1/1"), 2)

"""Runs the commands of the page about cluster mirrors."""

import os

from support.pages import Page, blocks
from support.storage.backups import LIMIT
from support.storage.mirrors import new_cluster, write


class MirrorPage(Page):
    def test_the_documented_commands_fail_over_and_switch(self):
        commands = blocks("docs/operations/cluster-mirrors.md")
        source = self.enterContext(new_cluster(0)).start(LIMIT)
        for topic in ("orders", "_schemas"):
            source.create_topic(topic, 1)
        with open(os.path.join(self.directory, "source.properties"), "w") as file:
            file.write(f"bootstrap.servers={source.bootstrap}\n")
        endings = {"Fail over": "The topics are writable", "Switch without losing a record": "at this cluster now"}
        self.assertEqual(list(commands), ["Start a mirror", *endings])
        for heading, message in endings.items():
            with new_cluster(1).start(LIMIT) as destination:
                script = "\n".join(commands["Start a mirror"] + commands[heading])
                output = self.shell(self.path + script.replace("destination:9092", destination.bootstrap), 2 * LIMIT)
                self.assertRegex(output, f"(?s)orders .* MIRRORING.*{message}")
                self.assertIsNone(write(destination, "orders", ["new"]))

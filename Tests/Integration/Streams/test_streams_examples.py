"""Runs the tutorial of MartletStreams, and checks that the guides and the README quote docs/examples."""

import glob
import os
import re
import signal
import unittest

from support.clients.swift_client import program
from support.cluster import ROOT
from support.pages import BASE, Page, on_our_ports, play

TUTORIAL = "docs/streams/tutorial.md"
TIMEOUT = 120


def read(*patterns):
    for pattern in patterns:
        for path in glob.glob(os.path.join(ROOT, pattern)):
            with open(path) as file:
                yield path, file.read()


class Guides(unittest.TestCase):
    def test_every_swift_code_block_in_the_guides_is_quoted_from_an_example_program(self):
        sources = [
            " ".join(text.split())
            for _, text in read("docs/examples/streams/*/*.swift", "docs/examples/swift/Sources/*/*.swift")
        ]
        pages = read("README.md", "docs/streams/*.md", "Sources/Streams/*/*.docc/*.md")
        excerpts = [
            (path, block) for path, text in pages for block in re.findall(r"```swift\n(.*?)```", text, re.DOTALL)
        ]
        self.assertGreater(len(excerpts), 10)
        for path, block in excerpts:
            self.assertTrue(any(" ".join(block.split()) in source for source in sources), f"{path}:\n{block}")


class Tutorial(Page):
    def setUp(self):
        super().setUp()
        self.up(BASE, "--nodes", "1")

    def steps(self, heading):
        return [block for block in play(TUTORIAL) if block.heading == heading]

    def perform(self, step):
        output = self.shell(self.path + on_our_ports(step.script), timeout=TIMEOUT)
        if step.output:
            self.assertEqual(output.splitlines(), step.output)

    def start(self, example):
        return self.background([program(example), f"localhost:{BASE}"])[0]

    def stop(self, process):
        process.send_signal(signal.SIGTERM)
        self.assertEqual(process.wait(TIMEOUT), 0)

    def test_the_word_count_continues_after_sigkill(self):
        create, first_line, second_line = self.steps("Count words")
        self.perform(create)
        application = self.start("WordCount")
        self.perform(first_line)
        application.kill()
        application.wait()
        application = self.start("WordCount")
        self.perform(second_line)
        self.stop(application)

    def test_the_tutorial_service_confirms_only_orders_that_complete_before_the_timeout(self):
        create, place_orders = self.steps("Confirm orders")
        self.perform(create)
        application = self.start("OrderConfirmations")
        self.perform(place_orders)
        self.stop(application)

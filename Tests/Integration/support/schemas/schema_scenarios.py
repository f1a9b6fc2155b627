"""A client of the program Tests/Programs/SchemaScenarios, which runs schema operations on request."""

import base64
import json
import select
import subprocess
import unittest

from support.clients.swift_client import program

# Every operation has a step limit. Only an unbounded operation reaches this timeout, even on a busy machine.
TIMEOUT_SECONDS = 180


def schema(kind, text, references=None, is_new=True):
    """Returns a schema for a request. `references` maps names to schema texts, with dependencies listed first."""
    return {
        "type": kind,
        "text": text if isinstance(text, str) else json.dumps(text),
        "isNew": is_new,
        "references": [{"name": name, "text": body} for name, body in (references or {}).items()],
    }


def mutate(random, data, alphabet):
    """Returns `data` with a few slices deleted, repeated or replaced by elements of `alphabet`."""
    for _ in range(random.randint(1, 3)):
        start = random.randrange(len(data) + 1)
        end = start + random.choice([0, 1, 1, 2, 8])
        data = data[:start] + random.choice([data[:0], data[start:end] * 2, random.choice(alphabet)]) + data[end:]
    return data


class SchemaCase(unittest.TestCase):
    """A test case with its own process. A crash or a stall of the process fails the test."""

    def setUp(self):
        self.process = subprocess.Popen([program("SchemaScenarios")], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.addCleanup(self.process.communicate)
        self.addCleanup(self.process.kill)

    def call(self, operation, subject, **arguments):
        request = json.dumps({"operation": operation, "schema": subject, **arguments})
        self.process.stdin.write(request.encode() + b"\n")
        self.process.stdin.flush()
        self.assertTrue(select.select([self.process.stdout], [], [], TIMEOUT_SECONDS)[0], f"stalled: {request[:2000]}")
        line = self.process.stdout.readline()
        self.assertTrue(line, f"crashed: {request[:2000]}")
        return json.loads(line)

    def compare(self, writer, reader, policy="STRICT", severity="error"):
        """Returns the incompatibilities of one severity."""
        response = self.call("compare", reader, writer=writer, policy=policy)
        self.assertIn("incompatibilities", response, (writer["text"][:500], reader["text"][:500]))
        return [found for found in response["incompatibilities"] if found["severity"] == severity]

    def decode(self, subject, payload):
        return self.call("decode", subject, payload=base64.b64encode(payload).decode())

"""The recorded transcripts of Kafka: those of a fixed set of seeds, and a cache for any other seeds."""

import gzip
import json
import lzma
import os

from support import ROOT
from support.differential.generator import generate

PATH = os.path.join(ROOT, "Tests", "Integration", "Differential", "kafka_transcripts.json.xz")
RECORD_COMMAND = "make interop KAFKA_HOME=DIRECTORY TESTS=record_transcripts"
# After the first 30 seeds come further seeds with restarts, and seeds that have found a difference. The seeds 10, 30
# and 80 show whether compaction leaves empty batches. The seeds 74, 80 and 93 lose the response to a revocation.
# The seed 91 tries `log.roll.ms=-1` as a cluster default.
SEEDS = (*range(1, 31), 35, 45, 47, 49, 55, 60, 62, 73, 74, 80, 91, 93, 99, 128)


def save(kafka_version, pairs):
    """Stores pairs of a history and Kafka's transcript of that history."""
    recorded = {
        history.seed: {"fingerprint": history.fingerprint, "transcript": transcript} for history, transcript in pairs
    }
    with lzma.open(PATH, "wt", preset=9) as file:
        json.dump({"kafka": kafka_version, "seeds": recorded}, file, sort_keys=True, separators=(",", ":"))


def load(profile):
    """Returns the histories of the recorded seeds that have the profile, and Kafka's transcripts of them."""
    with lzma.open(PATH, "rt") as file:
        recorded = json.load(file)["seeds"]
    histories = [history for history in map(generate, SEEDS) if history.profile == profile]
    for history in histories:
        if recorded.get(str(history.seed), {}).get("fingerprint") != history.fingerprint:
            raise AssertionError(f"The history of seed {history.seed} is not the recorded one. Run `{RECORD_COMMAND}`.")
    return histories, [recorded[str(history.seed)]["transcript"] for history in histories]


class TranscriptCache:
    """A directory with Kafka's transcripts, with which later runs of the same seeds need little time on Kafka."""

    def __init__(self, directory):
        self.directory = directory
        os.makedirs(directory, exist_ok=True)

    def path(self, history):
        return os.path.join(self.directory, f"{history.seed}-{history.fingerprint}.json.gz")

    def transcripts(self, histories, run):
        """Returns a transcript for each history. `run` executes the histories that the cache lacks on Kafka."""
        if missing := [history for history in histories if not os.path.exists(self.path(history))]:
            for history, transcript in zip(missing, run(missing), strict=True):
                with gzip.open(partial := f"{self.path(history)}.partial", "wt") as file:
                    file.write(json.dumps(transcript))
                os.replace(partial, self.path(history))
        return list(map(self.read, histories))

    def read(self, history):
        with gzip.open(self.path(history), "rt") as file:
            return json.load(file)

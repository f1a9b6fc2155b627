"""Runs many histories on both systems, so that neither a failing history nor a stalled machine ends the run."""

import collections
import contextlib
import time
import traceback

from support.differential import execution
from support.differential.comparison import first_difference
from support.differential.testbed import USERS, Disturbed

# The number of further executions of a history that has shown a difference.
CONFIRMATIONS = 4
# The number of clusters that one system may start for one profile.
STARTS_MAX = 40


def batches_of(histories):
    """Splits histories into the largest groups that can run side by side."""
    return [histories[start : start + USERS] for start in range(0, len(histories), USERS)]


def is_random_in_kafka(first, second):
    """Returns true if two executions of a history differ at the same step, and Kafka's observations also differ."""
    return first.index == second.index and first.observations[0] != second.observations[0]


class System:
    """Kafka or Martlet with one profile. The system keeps its testbed for all histories, unless the testbed fails."""

    def __init__(self, name, open_testbed, report):
        """`open_testbed` returns a context manager that yields a testbed. `report` prints a line."""
        self.name, self.open_testbed, self.report = name, open_testbed, report
        self.stack, self.testbed, self.starts = contextlib.ExitStack(), None, 0
        # The descriptions of the failures of whole testbeds, such as a node that has exited.
        self.failures = []
        self.seconds = 0

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.stack.close()

    def started(self):
        if self.testbed is None:
            self.starts += 1
            assert self.starts <= STARTS_MAX, f"{self.name} has needed more than {STARTS_MAX} clusters."
            self.testbed = self.stack.enter_context(self.open_testbed())
        return self.testbed

    def run(self, histories, expected=None):
        """Returns a transcript for each history.

        If the testbed fails, the method runs each half of the histories on a new one. Only a history that makes the
        testbed fail by itself gets a transcript with that failure.
        """
        testbed, start = self.started(), time.monotonic()
        try:
            return execution.run(testbed, histories, expected)
        except Disturbed as error:
            failure = None
            self.report(f"{self.name} repeats {len(histories)} histories. {error}")
        except Exception:
            failure = traceback.format_exc()
            self.failures.append(f"{self.name} failed in the seeds {[each.seed for each in histories]}:\n{failure}")
            self.report(self.failures[-1])
        finally:
            self.seconds += time.monotonic() - start
        self.testbed = None
        self.stack.close()
        if failure is None:
            return self.run(histories, expected)
        if len(histories) == 1:
            return [[{"Failure": f"The cluster of {self.name} failed."}] + [{}] * (len(histories[0].steps) - 1)]
        halves = slice(len(histories) // 2), slice(len(histories) // 2, None)
        return [each for half in halves for each in self.run(histories[half], expected and expected[half])]


class Campaign:
    """The comparison of the histories of one profile."""

    def __init__(self, kafka, martlet, report, cache=None):
        """`cache` is a `TranscriptCache` for the first execution of each history. Repetitions always run on Kafka."""
        self.kafka, self.martlet, self.report, self.cache = kafka, martlet, report, cache
        # The number of times that each permitted difference has occurred.
        self.tally = collections.Counter()
        # The differences that have occurred in every execution of their history, and the other differences.
        self.confirmed, self.unstable = [], []

    def compare(self, histories):
        """Returns the first difference of each history, or None for a history without one."""
        return [each for batch in batches_of(histories) for each in self.compare_with(batch, self.kafka.run(batch))]

    def compare_with(self, batch, expected, tally=None):
        return [first_difference(*each, tally) for each in zip(batch, expected, self.martlet.run(batch, expected))]

    def run(self, histories):
        first, count = [], 0
        for batch in batches_of(histories):
            expected = self.cache.transcripts(batch, self.kafka.run) if self.cache else self.kafka.run(batch)
            first += filter(None, self.compare_with(batch, expected, self.tally))
            count += len(batch)
            self.report(f"{count} of {len(histories)} histories have run, and {len(first)} differ")
        seconds = [f"{each.seconds / len(histories):.2f} s on {each.name}" for each in (self.kafka, self.martlet)]
        self.report(f"A history took {' and '.join(seconds)}")
        # Kafka's result is sometimes random, for example because of the order of random member IDs in a hash table.
        differences = list(filter(None, self.compare([each.history for each in first])))
        for _ in range(CONFIRMATIONS - 1):
            repeated = zip(differences, self.compare([each.history for each in differences]))
            differences = [after for before, after in repeated if after and not is_random_in_kafka(before, after)]
        self.confirmed = differences
        self.unstable = [each for each in first if all(each.history is not other.history for other in differences)]

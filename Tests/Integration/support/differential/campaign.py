"""Runs many histories on both systems, so that neither a failing history nor a stalled machine ends the run."""

import collections
import contextlib
import time
import traceback

from support.differential import execution
from support.differential.comparison import first_difference, unequal_values
from support.differential.testbed import USERS, Disturbed

# The number of repetitions of a history that must show a difference in a value that Kafka reproduces.
CONFIRMATIONS = 4
# The limit of the repetitions of one history, including those that differ in a value that is random in Kafka.
REPETITIONS_MAX = 12
# The number of clusters that one system may start for one profile.
STARTS_MAX = 40


def batches_of(histories):
    """Splits histories into the largest groups that can run side by side."""
    return [histories[start : start + USERS] for start in range(0, len(histories), USERS)]


def is_random_in_kafka(difference, transcripts):
    """Returns true if the value that differs is not the same in all of Kafka's transcripts of the history."""
    return any(
        all(key == other for key, other in zip(path, difference.path))
        for transcript in transcripts
        for path, _, _ in unequal_values(difference.observations[0], transcript[difference.index])
    )


class Repetitions:
    """The further executions of a history that has shown a difference."""

    def __init__(self, history):
        self.history = history
        # Kafka's transcript of each execution, and the execution's first difference or None.
        self.transcripts, self.differences = [], []

    @property
    def confirmations(self):
        """The differences in values that Kafka reproduces. There are none if the systems have agreed once."""
        if None in self.differences:
            return []
        return [each for each in self.differences if not is_random_in_kafka(each, self.transcripts)]

    @property
    def is_decided(self):
        is_exhausted = len(self.differences) == REPETITIONS_MAX
        return is_exhausted or None in self.differences or len(self.confirmations) >= CONFIRMATIONS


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
        # The differences that the repetitions of their histories have confirmed, and the other differences.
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
        self.confirmed = self.confirm([each.history for each in first])
        confirmed = [each.history for each in self.confirmed]
        self.unstable = [each for each in first if each.history not in confirmed]

    def confirm(self, histories):
        """Repeats histories, and returns a difference of each one that always differs and is not merely random.

        Kafka's result is sometimes random, for example because the range assignor sorts random member IDs. A difference
        in such a value proves nothing, but can precede a real one, so the history is repeated further.
        """
        repetitions = list(map(Repetitions, histories))
        while undecided := [each for each in repetitions if not each.is_decided][:USERS]:
            batch = [each.history for each in undecided]
            expected = self.kafka.run(batch)
            for each, transcript, difference in zip(undecided, expected, self.compare_with(batch, expected)):
                each.transcripts.append(transcript)
                each.differences.append(difference)
        return [each.confirmations[-1] for each in repetitions if each.confirmations]

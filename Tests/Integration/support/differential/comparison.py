"""Compares Kafka's transcript of a history with Martlet's."""

from dataclasses import dataclass

from support.clients import schemas
from support.differential import permitted
from support.differential.history import History, Request
from support.differential.permitted import ABSENT


@dataclass(frozen=True)
class Difference:
    """One value that differs between the observations of a step."""

    history: History
    index: int
    # The keys from the observation to the value. A key in brackets selects an element of an array.
    path: tuple
    kafka: object
    martlet: object
    # Kafka's and Martlet's observation of the step.
    observations: tuple
    # Kafka's observations of the earlier steps.
    earlier: tuple = ()

    @property
    def step(self):
        return self.history.steps[self.index]

    @property
    def api(self):
        """The API of the response, or the kind of the step if the step is not a request."""
        if " of " in self.path[0]:
            return self.path[0].partition(" of ")[0]
        return self.step.api if isinstance(self.step, Request) else type(self.step).__name__

    @property
    def field(self):
        """The name of the value, or of the array of which the value is an element."""
        return next(key for key in reversed(self.path) if not key.startswith("[")).partition(" of ")[0]

    def is_error(self, kafka_code=None):
        """Returns true if the error codes differ. With `kafka_code`, Kafka must have returned that code."""
        return self.field.endswith("ErrorCode") and kafka_code in (None, self.kafka)

    def ancestor(self, side, depth):
        """Returns the struct at the first `depth` keys of the path, in Kafka's observation (0) or in Martlet's (1)."""
        value = self.observations[side]
        for key in self.path[:depth]:
            value = value[int(key[1:-1])] if isinstance(value, list) else value[key]
        return value

    @property
    def signature(self):
        """A summary that stays the same while the history is reduced."""
        codes = f" {self.kafka}/{self.martlet}" if self.is_error() else ""
        return f"{self.api} {self.field}{codes}"

    def __str__(self):
        return (
            f"Seed {self.history.seed} differs at step {self.index}: {self.step}\n"
            f"  field:   {'.'.join(self.path)}\n  Kafka:   {self.kafka}\n  Martlet: {self.martlet}"
        )


def unequal_values(kafka, martlet, path=()):
    """Yields the path and both values wherever two observations differ. Error codes come first."""
    if kafka == martlet:
        return
    if isinstance(kafka, list) and isinstance(martlet, list) and len(kafka) == len(martlet):
        if all(isinstance(each, dict) for each in kafka + martlet):
            kafka, martlet = ({f"[{index}]": each for index, each in enumerate(side)} for side in (kafka, martlet))
    # An empty array has no key field, so it has not become a dictionary.
    if any(isinstance(side, dict) for side in (kafka, martlet)):
        kafka, martlet = ({} if side == [] else side for side in (kafka, martlet))
    if not (isinstance(kafka, dict) and isinstance(martlet, dict)):
        yield path, kafka, martlet
        return
    for key in sorted(kafka.keys() | martlet.keys(), key=lambda key: (not key.endswith(("ErrorCode", "Failure")), key)):
        yield from unequal_values(kafka.get(key, ABSENT), martlet.get(key, ABSENT), (*path, key))


def is_stuck_after_fencing_marker(history, index, kafka, observations):
    """Returns true if a transaction stays unfinished on both systems after a client has written a fencing marker.

    A partition rejects the coordinator's marker if it already has a higher epoch. The coordinator does not retry that
    marker, so the transaction stays in its prepared state.
    """

    def is_fencing(step, observation):
        if not (isinstance(step, Request) and step.api == "WriteTxnMarkers"):
            return False
        # The generator writes an epoch as a number only if the epoch is not one that the producer has learned.
        epochs = (each["ProducerEpoch"] for each in step.fields["Markers"])
        is_written = ("ErrorCode", 0) in schemas.walk(observation)
        return is_written and any(isinstance(epoch, int) and epoch > 0 for epoch in epochs)

    is_stuck = all(each == {"Failure": "The wait for the transaction markers expired."} for each in observations)
    return is_stuck and any(map(is_fencing, history.steps[:index], kafka))


def is_group_of_failed_commit(difference):
    """Returns true if only one system shows a simple group after an offset commit in which every partition has failed.

    Both systems show such a group after the next write of its coordinator, which can belong to any other history.
    """
    if difference.api == "ListGroups":
        shown = [each for each in (difference.kafka, difference.martlet) if each != ABSENT]
        is_shown = len(shown) == 1 and isinstance(shown[0], dict) and shown[0].get("ProtocolType") == ""
    elif difference.api == "DescribeGroups" and len(difference.path) > 3:
        is_shown = {difference.ancestor(side, 3)["GroupState"] for side in (0, 1)} == {"Dead", "Empty"}
    else:
        return False

    def commits_to_group(step):
        return step.api.endswith("OffsetCommit") and f"[{step.fields['GroupId']}]" in difference.path

    responses = permitted.earlier_responses(difference, commits_to_group)
    codes = [code for each in responses for name, code in schemas.walk(each) if name == "ErrorCode"]
    return is_shown and bool(responses) and all(codes)


def first_difference(history, kafka, martlet, tally=None):
    """Returns the first difference between two transcripts that is not permitted, or None.

    `tally` is a counter, to which the function adds each entry of the table that the transcripts needed.
    """
    for index, observations in enumerate(zip(kafka, martlet, strict=True)):
        unequal = unequal_values(*observations)
        if "Failure" in observations[0]:
            if is_stuck_after_fencing_marker(history, index, kafka, observations):
                return None
            # Other equal failures must not count as agreement, because the remaining steps were skipped.
            failures = (each.get("Failure") for each in observations)
            unequal = [(("Failure",), *failures)]
        for path, *values in unequal:
            difference = Difference(history, index, path, *values, observations, tuple(kafka[:index]))
            if is_group_of_failed_commit(difference):
                continue
            entry = permitted.entry_for(difference)
            if entry is None:
                return difference
            if tally is not None:
                tally[entry] += 1
            if entry.scope is permitted.Scope.HISTORY:
                return None
            if entry.scope is permitted.Scope.STEP:
                break
    return None

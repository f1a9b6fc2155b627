"""Shrinks a history that shows a difference, by delta debugging (Zeller and Hildebrandt, 2002)."""

import dataclasses

from support.differential.history import Fault

ROUNDS_MAX = 20
CANDIDATES_PER_ROUND = 24


def without(history, indexes):
    """Returns the history without the steps at `indexes`. Faults stay, because they belong to the profile."""
    steps = (step for index, step in enumerate(history.steps) if index not in indexes or isinstance(step, Fault))
    return dataclasses.replace(history, steps=tuple(steps))


def reduce(difference, compare, rounds=ROUNDS_MAX):
    """Returns a difference with the same signature in a history that is as short as `rounds` rounds can make it.

    `compare` runs a list of histories on both systems, and returns the first difference or None for each history. A
    round passes all its candidates in one call, so that the candidates share the restarts of their profile.
    """
    size = difference.index
    for _ in range(rounds):
        history = without(difference.history, range(difference.index + 1, len(difference.history.steps)))
        difference = dataclasses.replace(difference, history=history)
        removable = [index for index in range(difference.index) if not isinstance(history.steps[index], Fault)]
        size = max(1, min(size, len(removable)) // 4, -(-len(removable) // CANDIDATES_PER_ROUND))
        chunks = [set(removable[start : start + size]) for start in range(0, len(removable), size)]
        needless = reproduced(difference, chunks, compare)
        if needless:
            # Chunks that are needless one by one are often needless together.
            unions = [set().union(*(chunk for chunk, _ in needless[:count])) for count in range(2, len(needless) + 1)]
            difference = (needless[:1] + reproduced(difference, unions, compare))[-1][1]
        elif size <= max(1, -(-len(removable) // CANDIDATES_PER_ROUND)):
            break
    return difference


def reproduced(difference, removals, compare):
    """Returns each set of steps without which the difference still occurs, together with that occurrence."""
    results = compare([without(difference.history, removal) for removal in removals]) if removals else []
    return [pair for pair in zip(removals, results) if pair[1] and pair[1].signature == difference.signature]

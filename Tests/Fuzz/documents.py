"""Mutations of JSON documents, of texts and of bytes, for the rounds that fuzz the HTTP services."""

import copy
import json

import mutation

# Medium counts are left out, because a topic with 32,767 partitions is a valid request that needs much memory.
NUMBERS = [0, 1, 2, -1, -2, 0.5, 2**31 - 1, 2**31, -(2**31), 2**32, 2**53, 2**63 - 1, 2**63, -(2**63), 2**64, 1e308]
# JSON texts that Python's types cannot represent. `encode` inserts them.
RAW = ["1e999999999999", "1e-149999", "0e149999", "1e149999", "-0", "9" * 2_000, "[" * 70 + "]" * 70, '"\\ud800"']
RAW_MARK = "<raw {}>"
TOKENS = [*"{}[]()<>\"'\\,;:=.-/*#$%0 \n\0", "//", "/*", "1e999", "9" * 30, "\u0301", "\\u0301", "\\377", "%CC%81"]
BYTES = [
    b"\0",
    b"\x01",
    b"\x02",
    b"\x7f",
    b"\x80",
    b"\xff",
    b"\xfe\xff\xff\xff\x0f",
    b"\xff" * 9 + b"\x01",
    b"\xfe" + b"\xff" * 8 + b"\x01",
    b"\x0b",
    b"\x0c",
    b"\x0a\x00",
    "\u0301\u0316".encode(),
]


def encode(document):
    text = json.dumps(document, ensure_ascii=False, separators=(",", ":"))
    for index, raw in enumerate(RAW):
        text = text.replace(f'"{RAW_MARK.format(index)}"', raw)
    return text


def to_bytes(text):
    """Encodes text as UTF-8, except that `mutation.INVALID_BYTE` becomes an invalid byte."""
    return text.encode(errors="surrogateescape")


def string(rng):
    if rng.random() < 0.08:
        return rng.choice(["a", "é", "\u0301\u0316", "/", "~1", "."]) * rng.choice([129, 600, 2_500, 16_000])
    return rng.choice(mutation.SHORT_STRINGS + [str(number) for number in NUMBERS])


def boundary(rng, current=None):
    """Returns a boundary value, usually of the same type as `current`."""
    if isinstance(current, (int, float)) and not isinstance(current, bool) and rng.random() < 0.7:
        return rng.choice(NUMBERS)
    if isinstance(current, str) and rng.random() < 0.7:
        return splice(rng, current, TOKENS) if rng.random() < 0.4 else string(rng)
    raw = RAW_MARK.format(rng.randrange(len(RAW)))
    return rng.choice([None, True, False, [], {}, [None], {"": {}}, raw, rng.choice(NUMBERS), string(rng)])


def slots(document):
    """Yields the container and the key of every value in a document."""
    if isinstance(document, (dict, list)):
        for key in list(document) if isinstance(document, dict) else range(len(document)):
            yield document, key
            yield from slots(document[key])


def mutated(rng, document):
    """Returns a copy of a document in which a few values are replaced, removed, renamed, repeated or nested."""
    root = [copy.deepcopy(document)]
    for _ in range(rng.choice([1, 1, 2, 3])):
        everything = list(slots(root))
        container, key = rng.choice(everything[1:] or everything)
        value, choice = container[key], rng.random()
        if choice < 0.55 or container is root:
            container[key] = boundary(rng, value)
        elif choice < 0.7:
            del container[key]
        elif choice < 0.85:
            other, other_key = rng.choice(everything)
            container[key] = copy.deepcopy(other[other_key])
        elif isinstance(container, dict):
            container[string(rng)] = container.pop(key)
        else:
            count = min(rng.choice([1, 2, 2, 300]), 1 + 30_000 // len(encode(value)))
            container[key:key] = [copy.deepcopy(value) for _ in range(count)]
    return root[0]


def splice(rng, data, pieces):
    """Returns a text or bytes with a few slices removed, repeated or replaced by elements of `pieces`."""
    for _ in range(rng.choice([1, 1, 2, 3])):
        start = rng.randrange(len(data) + 1)
        end = start + rng.choice([0, 1, 1, 2, 8, 30])
        times = rng.choice([1, 1, 1, 2, 2, 70, 1_500])
        data = data[:start] + rng.choice([data[:0], data[start:end], rng.choice(pieces)]) * times + data[end:]
    return data

"""Boundary values, and schema-driven mutations that keep a request a valid encoding."""

import struct

import independent_codec as codec

from support.clients import schemas
from support.clients.raw_client import is_flexible

STRING_BYTES_MAX = 32_767
# A lone surrogate is encoded as the byte 0xFF, which is not valid UTF-8.
INVALID_BYTE = "\udcff"
INTERNAL_TOPICS = ["__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata"]
SHORT_STRINGS = [
    "",
    " ",
    ".",
    "..",
    "*",
    ":",
    "/",
    "a/../b",
    "\0",
    "a\0b",
    "\n",
    "-1",
    "0",
    "%s",
    "${file:x:y}",
    "User:",
    "User:*",
    ":\u0301",
    "\u212a",
    "e\u0301",
    "\U0001f600",
    INVALID_BYTE,
    "(",
    ".*",
    "(a*)*b",
    "a{1000}{1000}",
    "[::",
    "<default>",
]
FLOATS = [
    0.0,
    -0.0,
    -1.0,
    0.5,
    1.0,
    1e-3,
    1e-9,
    1e-16,
    1e-300,
    5e-324,
    2.0**31,
    2.0**63,
    2.0**63 - 1024,
    1e19,
    1e300,
    1.7976931348623157e308,
    float("inf"),
    float("-inf"),
    float("nan"),
]
# Counts by which an array entry is repeated, with their weights. Large counts are rare because they are slow.
REPEATS = {2: 200, 3: 50, 129: 10, 1_000: 3, 70_000: 0.3}
AMPLIFICATION_RATE = 0.002
# Upper bound of the text and bytes that repetition may produce in one array.
REPEATED_BYTES_MAX = 4 << 20


def integer(rng, kind, near=0):
    """An integer of a schema type: at a limit of the type or of a narrower type, or close to `near`."""
    form = codec.NUMBERS[kind]
    bits = struct.calcsize(form) * 8
    low, high = (0, (1 << bits) - 1) if kind.startswith("u") else (-(1 << bits - 1), (1 << bits - 1) - 1)
    narrower = [
        sign * (1 << width) + step for width in (7, 15, 16, 31, 32, 53, 62) for sign in (1, -1) for step in (-1, 0)
    ]
    # Values that overflow when milliseconds are converted to microseconds or nanoseconds.
    narrower += [high // 1_000 + 1, high // 1_000_000 + 1] if bits == 64 else []
    candidates = rng.choice(
        [
            [high, high, high - 1],
            [low, low + 1, high],
            [-1, 0, 1, -2],
            list(range(-7, 9)),
            [near + 1, near - 1, near + 2, -near, high - abs(near)],
            narrower,
        ]
    )
    return rng.choice([value for value in candidates if low <= value <= high] or [high])


def long_string(rng, prefix=""):
    """A string at or near a length limit. Invalid bytes triple in size if the server replaces them by U+FFFD."""
    size = rng.choice([249, 250, 256, 4_097, 10_922, 10_923, 16_384, 32_000, 32_730, 32_762, 32_766, 32_767, 32_767])
    filler = rng.choice(["x", "x", "x", INVALID_BYTE, "\u0301", "\U0001f600", "\x01", '"'])
    prefix = prefix[:40]
    return prefix + filler * ((size - byte_count(prefix)) // byte_count(filler))


def byte_count(text):
    return len(text.encode(errors="surrogateescape"))


def repeated(message, field, entry, count, version):
    size = len(codec.encode_one(message, field["type"], entry, version, False))
    return [entry] * max(1, min(count, REPEATED_BYTES_MAX // max(size, 1)))


class Mutator:
    """Changes fields of requests. `known` maps a schema type to values that identify something in the cluster."""

    def __init__(self, rng, known, repeats_max):
        self.repeats_max = repeats_max
        self.rng = rng
        self.known = known

    def mutate(self, message, value, version):
        """Changes one to three fields of a projected request in place, or all fields of one type."""
        slots = list(self.slots(message, message["fields"], value, version))
        if not slots:
            return
        if self.rng.random() < AMPLIFICATION_RATE:
            return self.amplify(message, slots, version)
        if self.rng.random() < 0.08:
            kind = self.rng.choice(slots)[1]["type"]
            chosen = [slot for slot in slots if slot[1]["type"] == kind and not slot[1]["array"]]
        else:
            chosen = self.rng.sample(slots, min(len(slots), self.rng.choice([1, 1, 1, 1, 2, 2, 3])))
        for parent, field in chosen:
            changed = parent[field["name"]] = self.field(message, field, parent[field["name"]], version)
            # Repeated entries are one object, so a further change inside them would multiply the size again.
            if field["array"] and len(changed or []) > 100:
                break
        if is_flexible(message, version) and self.rng.random() < 0.02:
            value["_unknown"] = [(self.rng.choice([100, 2**31 - 1, 2**32 - 1]), self.bytes(b""))]
        if is_flexible(message, version) and self.rng.random() < 0.05:
            for field in message["fields"].extensions:
                value[field["name"]] = codec.random_extension(field, self.rng)

    def amplify(self, message, slots, version):
        """Combines a long first string with a long innermost array. The server may copy the string for each entry."""
        strings = [slot for slot in slots if slot[1]["type"] == "string" and not slot[1]["array"]]
        arrays = [slot for slot in slots if slot[1]["array"] and slot[0][slot[1]["name"]]]
        for parent, field in strings[:1]:
            parent[field["name"]] = "x" * 32_000
        for parent, field in arrays[-1:]:
            parent[field["name"]] = repeated(message, field, parent[field["name"]][0], self.repeats_max, version)

    def slots(self, message, fields, value, version):
        for field in fields:
            if not codec.within(version, field["versions"]):
                continue
            yield value, field
            item, nested = value[field["name"]], schemas.members(message, field)
            if nested is not None and item is not None:
                for each in item[:8] if field["array"] else [item]:
                    yield from self.slots(message, nested, each, version)

    def field(self, message, field, current, version):
        if current is not None and codec.within(version, field["nullable"]) and self.rng.random() < 0.2:
            return None
        if not field["array"]:
            return self.element(message, field, current, version)
        choice = self.rng.random()
        if not current or choice < 0.25:
            return (current or []) + [self.element(message, field, None, version)]
        if choice < 0.35:
            return []
        if choice < 0.7 and schemas.members(message, field) is None:
            place = self.rng.randrange(len(current))
            return current[:place] + [self.element(message, field, current[place], version)] + current[place + 1 :]
        count = min(self.rng.choices(list(REPEATS), list(REPEATS.values()))[0], self.repeats_max)
        return current + repeated(message, field, self.rng.choice(current), count - 1, version)

    def element(self, message, field, current, version):
        kind, nested = field["type"], schemas.members(message, field)
        if nested is not None:
            return self.struct(message, nested, version)
        if kind == "bool":
            return self.rng.random() < 0.5 if current is None else not current
        if kind == "float64":
            return self.rng.choice(FLOATS)
        if kind in codec.NUMBERS:
            return integer(self.rng, kind, current or 0)
        if kind == "uuid":
            return self.rng.choice(
                self.known["uuid"]
                + [bytes(16), bytes(15) + b"\1", bytes(15) + b"\2", b"\xff" * 16, self.rng.randbytes(16)]
            )
        return self.string(current or "") if kind == "string" else self.bytes(current or b"")

    def struct(self, message, fields, version):
        """A struct generated from the schema alone."""
        value = schemas.project(message, {}, version, fields)
        for field in fields:
            if field["name"] in value and self.rng.random() < 0.7:
                value[field["name"]] = self.field(message, field, value[field["name"]], version)
        return value

    def string(self, current):
        choice = self.rng.random()
        if choice < 0.45:
            return long_string(self.rng, current if self.rng.random() < 0.5 else "")
        if choice < 0.7 and self.known["string"]:
            return self.rng.choice(self.known["string"])
        return self.rng.choice(SHORT_STRINGS + INTERNAL_TOPICS)

    def bytes(self, current):
        if current and self.rng.random() < 0.6:
            place = self.rng.randrange(len(current))
            patch = self.rng.choice([b"\x7f\xff\xff\xff", b"\x80\0\0\0", b"\xff\xff", b"\x7f\xff", b"\0"])
            return self.rng.choice([current[:place], current[:place] + patch + current[place + len(patch) :]])
        return self.rng.choice([b"\0", b"\xff"]) * self.rng.choice([0, 1, 2, 16, 32_768, 70_000, 600_000, 1_100_000])

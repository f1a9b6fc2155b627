#!/usr/bin/env python3
"""An independent codec for the message schemas, written only from Sources/Generators/WireSchema/Grammar.md.

It shares no code or design with the Swift generator, so a bug goes unnoticed only if both have it. Conformance tests
import it as a module. It also has two commands:

    independent_codec.py check DUMP        compare a dump from the Swift tests with this codec's encoding
    independent_codec.py golden > FILE     print the encodings of messages with seeded random values

A dump line is `name TAB version TAB hex TAB value`. The value is JSON with the Swift field names
(Sources/Formats/WireMessages/WireMessages.md).
"""

import glob
import json
import os
import random
import re
import struct
import sys

decode_binary = struct.unpack

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..", "..", "Sources", "Formats")
NUMBERS = {"int8": ">b", "int16": ">h", "uint16": ">H", "int32": ">i", "uint32": ">I", "int64": ">q", "float64": ">d"}


# -- the grammar ---------------------------------------------------------------------------------------


class Fields(list):
    """The fields of a message or struct, without Martlet's extension fields, which are in `extensions`.

    Code that iterates over the fields therefore builds only messages that Apache Kafka understands.
    """

    def __init__(self):
        super().__init__()
        self.extensions = []


def parse_range(text, outer):
    body = text[1:]
    if body.endswith("+"):
        return (int(body[:-1]), outer[1])
    low, _, high = body.partition("-")
    return (int(low), int(high or low))


def parse_field(words, outer):
    field = dict(
        name=words.pop(0)[:-1], tag=None, tagged=None, default=None, ignorable=False, inflexible=False, fields=None
    )
    kind = words.pop(0)
    nullable_always = kind.endswith("?")
    kind = kind.rstrip("?")
    field["array"] = kind.startswith("[")
    field["type"] = kind.strip("[]").replace("identifier", "string")  # encoded like a string

    def range_or(default):
        return parse_range(words.pop(0), default) if words and re.match(r"v\d", words[0]) else default

    field["versions"] = range_or(outer)
    field["nullable"] = field["versions"] if nullable_always else None
    while words:
        word = words.pop(0)
        if word == "null":
            field["nullable"] = range_or(field["versions"])
        elif word == "tag":
            field["tag"] = int(words.pop(0))
            field["tagged"] = range_or(field["versions"])
        elif word == "=":
            field["default"] = words.pop(0)
        else:
            assert word in ("ignorable", "inflexible"), word
            field[word] = True
    return field


def parse(text):
    """Parses a schema file, and returns its messages by name."""
    api, key, messages, stack = None, None, {}, []
    for line in text.split("\n"):
        if not line.strip() or line.lstrip().startswith("#"):
            continue
        depth = (len(line) - len(line.lstrip())) // 4
        words = re.findall(r'"[^"]*"|[^ ]+', line)
        if depth == 0:
            head = words.pop(0)
            if head == "api":
                key, api = int(words[0]), dict(key=int(words[0]), name=words[1], flags=[], listeners=[])
            elif head == "listeners":
                api["listeners"] = words
            elif head in ("forwarded", "cluster-action", "latest-unstable"):
                api["flags"].append(head)
            else:
                number = None
                if head in ("request", "response"):
                    name, number = api["name"] + head.capitalize(), key
                else:
                    if head not in ("data", "header"):
                        number = int(words.pop(0), 0)
                    name = words.pop(0)
                low, _, high = words.pop(0)[1:].partition("-")
                versions = (int(low), int(high or low))
                flexible = int(words[1][1:-1]) if words else None
                message = dict(
                    kind=head,
                    key=number,
                    name=name,
                    versions=versions,
                    flexible=flexible,
                    fields=Fields(),
                    structs={},
                    api=api,
                )
                messages[name] = message
                stack = [(message["fields"], versions)]
            continue
        del stack[depth:]
        into, outer = stack[-1]
        if words[0] == "struct":
            versions = parse_range(words[2], outer) if len(words) > 2 else outer
            members = Fields()
            message["structs"][words[1]] = dict(versions=versions, fields=members)
            stack.append((members, versions))
        elif words[0] == "extension":
            field = parse_field(words[2:], outer) | dict(tag=int(words[1], 0), fields=Fields())
            into.extensions.append(field)
            stack.append((field["fields"], outer))
        else:
            field = parse_field(words, outer)
            into.append(field)
            field["fields"] = Fields()
            if field["type"][0].isupper():
                message["structs"].setdefault(field["type"], dict(versions=field["versions"], fields=field["fields"]))
            stack.append((field["fields"], field["versions"]))
    for message in messages.values():
        link(message)
    return messages


def link(message):
    """Makes inline and common struct definitions available by name throughout the message."""
    defined = {}

    def visit(fields):
        for field in fields:
            if field["fields"]:
                defined[field["type"]] = field["fields"]
                visit(field["fields"])

    visit(message["fields"])
    for name, common in message["structs"].items():
        visit(common["fields"])
        if common["fields"]:
            defined.setdefault(name, common["fields"])
    message["members"] = defined


def load(modules=("Wire", "WireMessages", "InternalRecords", "PrivateMessages")):
    messages = {}
    for module in modules:
        pattern = os.path.join(ROOT, module, "Definitions", "**", "*.schema")
        for path in sorted(glob.glob(pattern, recursive=True)):
            with open(path) as file:
                messages.update(parse(file.read()))
    for message in messages.values():
        # A field can have a `data` message as its type.
        for name in set(message["structs"]) - set(message["members"]):
            message["members"] |= {name: messages[name]["fields"], **messages[name]["members"]}
    return messages


# -- values --------------------------------------------------------------------------------------------


def within(version, versions):
    return versions is not None and versions[0] <= version <= versions[1]


def default_of(message, field):
    text = field["default"]
    if text == "null":
        return None
    if field["array"]:
        return []
    kind = field["type"]
    if kind == "bool":
        return text == "true"
    if kind == "float64":
        return float(text or 0)
    if kind in NUMBERS:
        return int(text, 0) if text else 0
    if kind == "string":
        return text[1:-1] if text else ""
    if kind in ("bytes", "records"):
        return b""
    if kind == "uuid":
        return bytes(16)
    return {member["name"]: default_of(message, member) for member in message["members"].get(kind, [])}


# -- encoding ------------------------------------------------------------------------------------------


def varint(value):
    out = bytearray()
    while value >= 0x80:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    out.append(value)
    return bytes(out)


def length(size, compact, form):
    """Encodes a length prefix. `size` is None for a null value."""
    if compact:
        return varint(0 if size is None else size + 1)
    return struct.pack(form, -1 if size is None else size)


def encode_one(message, kind, value, version, compact):
    if kind == "bool":
        return b"\1" if value else b"\0"
    if kind in NUMBERS:
        return struct.pack(NUMBERS[kind], value)
    if kind == "uuid":
        return value
    if kind == "string":
        raw = None if value is None else value.encode(errors="surrogateescape")
        return length(None if raw is None else len(raw), compact, ">h") + (raw or b"")
    if kind in ("bytes", "records"):
        return length(None if value is None else len(value), compact, ">i") + (value or b"")
    return encode_struct(message, message["members"].get(kind, []), value, version)


def encode_field(message, field, value, version, tagged):
    flexible = message["flexible"] is not None and version >= message["flexible"]
    compact = flexible and not field["inflexible"]
    may_be_null = within(version, field["nullable"])
    if value is None and not may_be_null:
        raise ValueError("null in %s" % field["name"])
    if field["array"]:
        return length(None if value is None else len(value), compact, ">i") + b"".join(
            encode_one(message, field["type"], element, version, compact) for element in value or []
        )
    if field["type"][0].isupper() and may_be_null:
        if tagged:
            marker = varint(0 if value is None else 1)
        else:
            marker = struct.pack(">b", -1 if value is None else 1)
        if value is None:
            return marker
        return marker + encode_one(message, field["type"], value, version, compact)
    return encode_one(message, field["type"], value, version, compact)


def encode_extension(field, value, is_last=True, is_whole=True):
    """Encodes the value of an extension field, or a part of it. A last part has no length prefix."""
    if field["array"]:
        elements = [encode_extension(field | dict(array=False), each, False, False) for each in value]
        return (b"" if is_last else varint(len(value) + 1)) + b"".join(elements)
    if members := field["fields"]:
        return b"".join(
            encode_extension(each, value[each["name"]], is_whole and each is members[-1], False) for each in members
        )
    if is_whole and field["type"] == "bool":
        return b""
    if is_last and field["type"] in ("string", "bytes"):
        return value.encode(errors="surrogateescape") if field["type"] == "string" else value
    return encode_one(None, field["type"], value, 0, compact=True)


def encode_struct(message, fields, value, version):
    out, section = b"", []
    for field in fields:
        item = value.get(field["name"], default_of(message, field))
        if within(version, field["tagged"]):
            if item != default_of(message, field):
                section.append((field["tag"], encode_field(message, field, item, version, True)))
        elif within(version, field["versions"]):
            out += encode_field(message, field, item, version, False)
        elif not field["ignorable"] and item != default_of(message, field):
            raise ValueError("%s has no place in version %d" % (field["name"], version))
    if message["flexible"] is not None and version >= message["flexible"]:
        section += [tuple(pair) for pair in value.get("_unknown", [])]
        for field in fields.extensions:
            if (item := value.get(field["name"])) is not None and item is not False:
                section.append((field["tag"], encode_extension(field, item)))
        out += varint(len(section))
        for tag, body in sorted(section):
            out += varint(tag) + varint(len(body)) + body
    return out


def encode(message, value, version):
    return encode_struct(message, message["fields"], value, version)


# -- decoding ------------------------------------------------------------------------------------------


class Reader:
    """A sequential reader over a byte string."""

    def __init__(self, data):
        self.data, self.place = data, 0

    def take(self, count):
        assert 0 <= count <= len(self.data) - self.place, "the message ends early"
        self.place += count
        return self.data[self.place - count : self.place]

    def number(self, form):
        return decode_binary(form, self.take(struct.calcsize(form)))[0]

    def varint(self):
        value, shift = 0, 0
        while True:
            byte = self.take(1)[0]
            value |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return value

    def length(self, compact, form):
        """Reads a length prefix. Returns None for a null value."""
        size = self.varint() - 1 if compact else self.number(form)
        return None if size < 0 else size


def decode_one(message, kind, version, compact, reader):
    if kind == "bool":
        return reader.take(1) != b"\0"
    if kind in NUMBERS:
        return reader.number(NUMBERS[kind])
    if kind == "uuid":
        return reader.take(16)
    if kind in ("string", "bytes", "records"):
        size = reader.length(compact, ">h" if kind == "string" else ">i")
        raw = None if size is None else reader.take(size)
        return raw.decode(errors="surrogateescape") if raw is not None and kind == "string" else raw
    return decode_struct(message, message["members"].get(kind, []), version, reader)


def decode_field(message, field, version, tagged, reader):
    flexible = message["flexible"] is not None and version >= message["flexible"]
    compact = flexible and not field["inflexible"]
    if field["array"]:
        count = reader.length(compact, ">i")
        if count is None:
            return None
        return [decode_one(message, field["type"], version, compact, reader) for _ in range(count)]
    if field["type"][0].isupper() and within(version, field["nullable"]):
        if (reader.varint() == 0) if tagged else (reader.number(">b") < 0):
            return None
    return decode_one(message, field["type"], version, compact, reader)


def decode_extension(field, reader, is_last=True, is_whole=True):
    if field["array"]:
        count, elements = None if is_last else reader.varint() - 1, []
        while reader.place < len(reader.data) if is_last else len(elements) < count:
            elements.append(decode_extension(field | dict(array=False), reader, False, False))
        return elements
    if members := field["fields"]:
        return {
            each["name"]: decode_extension(each, reader, is_whole and each is members[-1], False) for each in members
        }
    if is_whole and field["type"] == "bool":
        return True
    if is_last and field["type"] in ("string", "bytes"):
        raw = reader.take(len(reader.data) - reader.place)
        return raw.decode(errors="surrogateescape") if field["type"] == "string" else raw
    return decode_one(None, field["type"], 0, True, reader)


def decode_struct(message, fields, version, reader):
    value = {field["name"]: default_of(message, field) for field in fields}
    for field in fields:
        if within(version, field["versions"]) and not within(version, field["tagged"]):
            value[field["name"]] = decode_field(message, field, version, False, reader)
    if message["flexible"] is not None and version >= message["flexible"]:
        for _ in range(reader.varint()):
            tag, body = reader.varint(), Reader(reader.take(reader.varint()))
            for field in fields:
                if within(version, field["tagged"]) and field["tag"] == tag:
                    value[field["name"]] = decode_field(message, field, version, True, body)
            value |= {each["name"]: decode_extension(each, body) for each in fields.extensions if each["tag"] == tag}
    return value


def decode(message, data, version):
    """Decodes a message into its fields by name, and asserts that no bytes remain."""
    reader = Reader(data)
    value = decode_struct(message, message["fields"], version, reader)
    assert reader.place == len(data), "%d bytes are left" % (len(data) - reader.place)
    return value


# -- random values -------------------------------------------------------------------------------------


def random_one(message, kind, version, rng):
    if kind == "bool":
        return rng.random() < 0.5
    if kind == "float64":
        return rng.choice([0.0, -1.5, 1e300, rng.random()])
    if kind in NUMBERS:
        bits = struct.calcsize(NUMBERS[kind]) * 8
        signed = not kind.startswith("u")
        low, high = (-(1 << bits - 1), (1 << bits - 1) - 1) if signed else (0, (1 << bits) - 1)
        return rng.choice([0, 1, low, high, rng.randint(low, high)])
    if kind == "uuid":
        return rng.randbytes(16)
    if kind == "string":
        return rng.choice(["", "a", "größe", "topic-%d" % rng.randrange(100), "x" * rng.choice([127, 128])])
    if kind in ("bytes", "records"):
        return rng.randbytes(rng.choice([0, 1, 5, 130]))
    return random_struct(message, message["members"].get(kind, []), version, rng)


def random_field(message, field, version, rng):
    if within(version, field["nullable"]) and rng.random() < 0.3:
        return None
    if field["array"]:
        return [random_one(message, field["type"], version, rng) for _ in range(rng.choice([0, 1, 1, 2]))]
    return random_one(message, field["type"], version, rng)


def random_struct(message, fields, version, rng):
    return {
        field["name"]: random_field(message, field, version, rng)
        for field in fields
        if within(version, field["versions"])
    }


def random_extension(field, rng, is_whole=True):
    """Returns a value for an extension field, or for a part of it."""
    if field["array"]:
        return [random_extension(field | dict(array=False), rng, False) for _ in range(rng.choice([1, 2]))]
    if field["fields"]:
        return {each["name"]: random_extension(each, rng, False) for each in field["fields"]}
    return True if is_whole and field["type"] == "bool" else random_one(None, field["type"], 0, rng)


def extended(message, fields, rng):
    """Returns a value that has all extension fields of a struct and of its nested structs, and no other fields."""
    value = {field["name"]: random_extension(field, rng) for field in fields.extensions}
    for field in fields:
        if field["type"][0].isupper() and (inner := extended(message, message["members"][field["type"]], rng)):
            value[field["name"]] = [inner] if field["array"] else inner
    return value


# -- the command line ----------------------------------------------------------------------------------


def from_json(value):
    if isinstance(value, dict):
        if set(value) == {"hex"}:
            return bytes.fromhex(value["hex"])
        return {name: from_json(element) for name, element in value.items()}
    if isinstance(value, list):
        return [from_json(element) for element in value]
    return value


def swift_name(name):
    words = re.findall(r"[A-Z][^A-Z]*", name)
    rest = [{"Id": "ID", "Ids": "IDs", "Isr": "ISR"}.get(word, word) for word in words[1:]]
    return words[0].lower() + "".join(rest)


def extension_names(field, value):
    """Converts the Swift field names in the dumped value of an extension field to schema names."""
    if value is None or not field["fields"]:
        return value
    if isinstance(value, list):
        return [extension_names(field, each) for each in value]
    return {each["name"]: extension_names(each, value[swift_name(each["name"])]) for each in field["fields"]}


def schema_names(message, fields, value):
    """Converts a dumped struct's Swift field names to schema names, and asserts that no field is left over."""
    rest, out = dict(value), {}
    for field in fields:
        item = rest.pop(swift_name(field["name"]))
        members = message["members"].get(field["type"], [])
        if field["type"][0].isupper() and item is not None:
            if field["array"]:
                item = [schema_names(message, members, element) for element in item]
            else:
                item = schema_names(message, members, item)
        out[field["name"]] = item
    for field in fields.extensions:
        out[field["name"]] = extension_names(field, rest.pop(swift_name(field["name"])))
    unknown = [(raw["tag"], raw["data"]) for raw in rest.pop("unknownTaggedFields", [])]
    if unknown:
        out["_unknown"] = unknown
    assert not rest, rest
    return out


def check(path):
    messages, seen, wrong = load(), 0, 0
    with open(path) as dump:
        for line in dump:
            name, version, expected, value = line.rstrip("\n").split("\t")
            message = messages[name]
            named = schema_names(message, message["fields"], from_json(json.loads(value)))
            actual = encode(message, named, int(version)).hex()
            seen += 1
            if actual != expected:
                wrong += 1
                if wrong < 5:
                    print("%s v%s\n  swift  %s\n  python %s\n  %s" % (name, version, expected, actual, value))
    print("%d messages compared, %d differ" % (seen, wrong))
    return 0 if seen and not wrong else 1


def samples(most=160):
    """Yields a random value and its encoding for each version of each message.

    Of eight candidates, it picks the longest encoding of at most `most` bytes, or the shortest if none fits.
    """
    rng = random.Random(20)
    for message in load().values():
        for version in range(message["versions"][0], message["versions"][1] + 1):
            values = [random_struct(message, message["fields"], version, rng) for _ in range(8)]
            pairs = [(value, encode(message, value, version)) for value in values]
            value, encoded = max(pairs, key=lambda pair: len(pair[1]) if len(pair[1]) <= most else -len(pair[1]))
            yield message, version, value, encoded


def extension_samples():
    """Yields a value with all extension fields, and its encoding, for each message that has such fields."""
    for message in load().values():
        if value := extended(message, message["fields"], random.Random(message["name"])):
            version = message["versions"][1]
            yield message, version, value, encode(message, value, version)


def golden():
    for message, version, _, encoded in [*samples(), *extension_samples()]:
        print("%s\t%d\t%s" % (message["name"], version, encoded.hex()))
    return 0


if __name__ == "__main__":
    if sys.argv[1:2] == ["check"] and len(sys.argv) == 3:
        sys.exit(check(sys.argv[2]))
    if sys.argv[1:] == ["golden"]:
        sys.exit(golden())
    sys.exit(__doc__)

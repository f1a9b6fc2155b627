"""Random Avro schemas, random evolutions of them, and random data in the form that fastavro takes."""

import copy
import ctypes

PRIMITIVES = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"]


def keyword(schema):
    return "union" if isinstance(schema, list) else schema["type"] if isinstance(schema, dict) else schema


def label(schema):
    return schema["name"] if isinstance(schema, dict) and "name" in schema else keyword(schema)


class Generator:
    """Every named type has a unique full name, and is defined before a later part of the schema refers to it."""

    def __init__(self, random):
        self.random, self.count = random, 0

    def name(self, prefix):
        self.count += 1
        return f"{prefix}{self.count}"

    def schema(self, depth=0, ancestors=(), in_union=False):
        kinds = (
            PRIMITIVES + ["enum", "fixed"] + (["record", "array", "map"] + ["union"] * (not in_union)) * 3 * (depth < 3)
        )
        kind = self.random.choice(kinds)
        if kind == "union":
            branches = [self.schema(depth + 1, ancestors, True) for _ in range(self.random.randint(1, 4))]
            return list({label(branch): branch for branch in branches}.values())
        if kind in ("array", "map"):
            recurses = ancestors and self.random.random() < 0.2
            inner = self.random.choice(ancestors) if recurses else self.schema(depth + 1, ancestors)
            return {"type": kind, "items" if kind == "array" else "values": inner}
        if kind == "record":
            return self.record(depth, ancestors)
        if kind == "enum":
            return {"type": kind, "name": self.name("a.E"), "symbols": list("ABCD"[: self.random.randint(1, 4)])}
        return (
            {"type": kind, "name": self.name("b.c.F"), "size": self.random.randint(1, 4)} if kind == "fixed" else kind
        )

    def record(self, depth=0, ancestors=()):
        name = self.name(self.random.choice(["a.R", "b.c.R"]))
        return {
            "type": "record",
            "name": name,
            "fields": [
                {"name": self.name("f"), "type": self.schema(depth + 1, (*ancestors, name))}
                for _ in range(self.random.randint(0 if depth else 1, 4))
            ],
        }

    def evolve(self, schema):
        """Returns a copy of a record with a few changes, which may or may not be compatible."""
        schema = copy.deepcopy(schema)
        for _ in range(self.random.randint(1, 3)):
            container, key = self.random.choice([([schema], 0), *slots(schema)])
            changed = self.change(
                container[key], is_root=container[key] is schema, in_union=isinstance(container, list)
            )
            if not isinstance(container, list) or label(changed) not in map(label, container):
                container[key] = changed
        return schema

    def change(self, schema, is_root, in_union):
        random, kind = self.random, keyword(schema)
        if kind == "record" and (is_root or random.random() < 0.8):
            self.change_fields(schema["fields"])
        elif kind == "enum" and random.random() < 0.8:
            schema["symbols"] = random.sample("ABCDE", random.randint(1, 5))
            schema.pop("default", None)
            schema |= {"default": schema["symbols"][0]} if random.random() < 0.4 else {}
        elif kind == "fixed" and random.random() < 0.8:
            schema |= random.choice(
                [
                    {"size": random.randint(1, 4)},
                    {"name": self.name("b.c.F")},
                    {"name": self.name("b.c.F"), "aliases": [schema["name"]]},
                ]
            )
        elif kind == "union":
            kept = random.sample(schema, random.randint(max(len(schema) - 1, 1), len(schema)))
            return list({label(branch): branch for branch in [*kept, random.choice(PRIMITIVES)]}.values())
        elif not in_union and kind != "null" and random.random() < 0.4:
            return random.sample(["null", schema], 2)
        else:
            return random.choice(
                {
                    "int": ["long", "double"],
                    "long": ["double", "int"],
                    "float": ["double", "long"],
                    "string": ["bytes", "int"],
                    "bytes": ["string"],
                }.get(kind, PRIMITIVES)
            )
        return schema

    def change_fields(self, fields):
        action = self.random.choice(
            ["add", "add with default", "add with default", "remove", "rename", "alias", "shuffle"]
        )
        if action == "add with default":
            kind, default = self.random.choice(
                [
                    ("int", -7),
                    ("string", "é"),
                    (["null", "long"], None),
                    ("double", 2.5),
                    ("boolean", True),
                    ({"type": "array", "items": "long"}, [1, 2]),
                    ({"type": "map", "values": "string"}, {"k": "v"}),
                ]
            )
            fields.append({"name": self.name("f"), "type": kind, "default": default, "frozen": True})
        elif action == "add" or not fields:
            fields.append({"name": self.name("f"), "type": self.schema(2)})
        elif action == "remove":
            fields.remove(self.random.choice(fields))
        elif action == "shuffle":
            self.random.shuffle(fields)
        else:
            field = self.random.choice(fields)
            field |= {"name": self.name("f"), "aliases": [field["name"]] if action == "alias" else []}

    def datum(self, schema, named=None, depth=0):
        """Returns a value. A value of a union is a tuple with the name of its branch."""
        named = named or {
            part["name"]: part
            for part in [schema, *(c[k] for c, k in slots(schema))]
            if "name" in part and isinstance(part, dict)
        }
        random, schema = self.random, named.get(schema, schema) if isinstance(schema, str) else schema
        count = random.randint(0, 3) if depth < 4 else 0
        match keyword(schema):
            case "union":
                branch = random.choice(schema)
                return label(branch), self.datum(branch, named, depth + 1)
            case "record":
                return {field["name"]: self.datum(field["type"], named, depth + 1) for field in schema["fields"]}
            case "array":
                return [self.datum(schema["items"], named, depth + 1) for _ in range(count)]
            case "map":
                return {f"k{index}": self.datum(schema["values"], named, depth + 1) for index in range(count)}
            case "enum":
                return random.choice(schema["symbols"])
            case "fixed":
                return random.randbytes(schema["size"])
            case "int" | "long" as kind:
                bits = random.choice([6, 7, 20, 31] + [62, 63] * (kind == "long"))
                return random.choice([-(2**bits), 2**bits - 1, random.randrange(-(2**bits), 2**bits)])
            case "float" | "double" as kind:
                number = random.choice([0.0, -1.5, float("inf"), random.uniform(-1, 1) * 10 ** random.randint(-30, 30)])
                return ctypes.c_float(number).value if kind == "float" else number
            case "string" | "bytes" as kind:
                # Bytes are valid UTF-8, because they may be promoted to a string.
                text = "".join(random.choices('a"\\\n\0é😀', k=random.choice([0, 3, 70])))
                return text if kind == "string" else text.encode()
            case kind:
                return None if kind == "null" else random.random() < 0.5


def slots(schema):
    """Yields the container and the key of each type within a schema, except for the fields that have a default."""
    kind = keyword(schema)
    own = (
        [(schema, index) for index in range(len(schema))]
        if kind == "union"
        else [(field, "type") for field in schema["fields"] if "frozen" not in field]
        if kind == "record"
        else [(schema, "items")]
        if kind == "array"
        else [(schema, "values")]
        if kind == "map"
        else []
    )
    for container, key in own:
        yield container, key
        yield from slots(container[key])


def record(*fields, name="R", **attributes):
    """Returns a record schema. Each field is a name, a type, and optionally a dictionary of further attributes."""
    return {
        "type": "record",
        "name": name,
        **attributes,
        "fields": [{"name": field[0], "type": field[1], **(field[2] if field[2:] else {})} for field in fields],
    }

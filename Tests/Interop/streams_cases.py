"""Generates random Streams topologies and inputs for the differential tests.

A case is a JSON object. `operators` lists DSL calls in order, and `in` refers to the results of earlier calls by their
position. `steps` lists input records and advances of the wall clock. All keys and values are strings.
Programs/StreamsInterpreter.java and Tests/Unit/Streams/StreamsDSLTests interpret this format.
"""

import random

# The kind of each operator's inputs and of its result, and the operator's relative frequency.
STREAM, TABLE, WINDOWED, GLOBAL = "stream", "table", "windowed", "global"
OPERATORS = {
    **{
        name: ([STREAM], STREAM, 1)
        for name in (
            "filter",
            "filterNot",
            "map",
            "mapValues",
            "flatMap",
            "flatMapValues",
            "peek",
            "split",
            "repartition",
            "process",
            "processValues",
        )
    },
    **{name: ([STREAM], None, 0.4) for name in ("forEach", "print", "route")},
    "selectKey": ([STREAM], STREAM, 3),
    "merge": ([STREAM, STREAM], STREAM, 2),
    "toTable": ([STREAM], TABLE, 2),
    "aggregate": ([STREAM], TABLE, 4),
    "windowAggregate": ([STREAM], WINDOWED, 9),
    "cogroup": ([STREAM, STREAM], TABLE, 1),
    "windowCogroup": ([STREAM, STREAM], WINDOWED, 2),
    "streamJoin": ([STREAM, STREAM], STREAM, 6),
    "streamTableJoin": ([STREAM, TABLE], STREAM, 4),
    "globalJoin": ([STREAM, GLOBAL], STREAM, 1.5),
    **{name: ([TABLE], TABLE, 1.5) for name in ("tableFilter", "tableMapValues", "transformValues", "suppress")},
    "tableAggregate": ([TABLE], TABLE, 3),
    "tableJoin": ([TABLE, TABLE], TABLE, 4),
    "foreignJoin": ([TABLE, TABLE], TABLE, 4),
    "toStream": ([TABLE], STREAM, 2),
    "suppressFinal": ([WINDOWED], WINDOWED, 2),
    "windowedJoin": ([WINDOWED], WINDOWED, 1),
    "windowedToStream": ([WINDOWED], STREAM, 1),
}
# A retention period that no input outlasts. A shorter period makes Kafka lose final results.
LONG_RETENTION = 10_000


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.operators = []
        self.kinds = []
        self.topics = []

    def chance(self, probability):
        return self.random.random() < probability

    def add(self, name, kind, inputs=(), **fields):
        position = len(self.operators)
        fields["name"] = f"n{position}" if self.chance(0.25) else None
        self.operators.append({"op": name, "in": list(inputs), **{k: v for k, v in fields.items() if v is not None}})
        self.kinds.append(kind)
        return position

    def store(self, versioned=0.0):
        """Returns the settings of a store, or None for the defaults."""
        name = f"s{len(self.operators)}"
        if self.chance(versioned):
            return {"name": name, "history": self.random.choice([10, 30, 500])}
        if self.chance(0.4):
            return None
        return {**({"name": name} if self.chance(0.7) else {}), "cached": self.chance(0.7), "logged": self.chance(0.9)}

    def source(self, kind, versioned=0.15):
        shared = [op for op in self.operators if op["op"] == "stream"]
        if kind == STREAM and shared and self.chance(0.1):
            other = self.random.choice(shared)
            return self.add("stream", STREAM, topic=other["topic"], pattern=other["pattern"])
        topic = f"in{len(self.topics)}"
        self.topics.append(topic)
        if kind == STREAM:
            return self.add("stream", STREAM, topic=topic, pattern=self.chance(0.1))
        if kind == TABLE:
            return self.add("table", TABLE, topic=topic, store=self.store(versioned))
        return self.add("globalTable", GLOBAL, topic=topic, store={"name": f"s{len(self.operators)}"})

    def pick(self, kind, avoid=()):
        known = [index for index, found in enumerate(self.kinds) if found == kind and index not in avoid]
        if known and (kind == WINDOWED or self.chance(0.85)):
            return known[-1] if self.chance(0.5) else self.random.choice(known)
        return self.operator("windowAggregate") if kind == WINDOWED else self.source(kind)

    def windows(self, may_emit_on_close):
        kind = self.random.choice(["tumbling", "hopping", "sliding", "session"] * 3 + ["unlimited"])
        size = self.random.choice([5, 10, 20])
        return {
            "kind": kind,
            "size": size,
            "advance": self.random.randint(2, size),
            "grace": self.random.choice([0, 3, 15]),
            "onClose": may_emit_on_close and kind != "unlimited" and self.chance(0.3),
        }

    def operator(self, name):
        input_kinds, kind, _ = OPERATORS[name]
        inputs = []
        for input_kind in input_kinds:
            inputs.append(self.pick(input_kind, avoid=inputs if self.chance(0.85) else ()))
        fields = {}
        if name in ("filter", "filterNot", "mapValues", "flatMap", "flatMapValues", "split") or name in (
            "windowAggregate",
            "windowCogroup",
        ):
            # If `nulls` is false, the operator's function has a special case that ignores or passes on a tombstone.
            fields["nulls"] = self.chance(0.5)
        if name in ("aggregate", "windowAggregate", "tableAggregate"):
            fields["function"] = self.random.choice(["count", "reduce", "aggregate"])
            fields["twice"] = self.chance(0.15)
        if name in ("aggregate", "windowAggregate", "tableAggregate", "cogroup", "windowCogroup"):
            fields["rekey"] = self.chance(0.35)
            fields["group"] = f"g{len(self.operators)}" if "ogroup" in name or self.chance(0.3) else None
        if name.endswith("Join"):
            outer = name in ("streamJoin", "tableJoin", "windowedJoin")
            fields["type"] = self.random.choice(["inner", "left"] + ["outer"] * outer)
        if name == "streamTableJoin" and self.chance(0.35):
            inputs[1] = self.source(TABLE, versioned=1)
            fields["grace"] = self.random.choice([0, 4, 10])
        if kind in (TABLE, WINDOWED) and not name.startswith("suppress") or name == "streamJoin":
            fields["store"] = self.store(versioned=0.08 if kind == TABLE else 0)
        if name in ("windowAggregate", "windowCogroup"):
            fields["windows"] = self.windows(may_emit_on_close=name == "windowAggregate")
            if fields["windows"]["onClose"] or fields["windows"]["kind"] != "unlimited" and self.chance(0.2):
                fields["store"] = {**(fields["store"] or {"cached": True, "logged": True}), "retention": LONG_RETENTION}
            if fields["windows"]["onClose"] and fields["windows"]["kind"] == "session":
                # Kafka's in-memory store emits the sessions that end together in another order.
                fields["store"]["persistent"] = True
        if name == "streamJoin":
            fields.update(
                before=self.random.choice([0, 5, 15]),
                after=self.random.choice([2, 5, 15]),
                grace=self.random.choice([0, 5, 20]),
            )
        if name == "suppress":
            fields.update(
                delay=self.random.choice([0, 8, 30]),
                maxRecords=self.random.choice([None, 1, 2]),
                maxBytes=self.random.choice([None, None, 100]),
            )
        return self.add(name, kind, inputs, **fields)

    def steps(self):
        time, steps = self.random.choice([0, 0, 100]), []
        for number in range(self.random.randint(15, 35)):
            if self.chance(0.25):
                steps.append({"advance": self.random.choice([400, 1000])})
            time += self.random.choice([0, 1, 2, 3, 5, 8, 25])
            late = self.random.choice([1, 4, 10, 40]) if self.chance(0.3) else 0
            step = {
                "topic": self.random.choice(self.topics),
                "time": max(time - late, 0),
                "key": None if self.chance(0.08) else self.random.choice("aabbc"),
                "value": None if self.chance(0.15) else str(number),
                "header": f"h{number}" if self.chance(0.2) else None,
            }
            steps.append({field: value for field, value in step.items() if value is not None})
        return steps


def generate(seed):
    generator = Generator(seed)
    weights = [weight for _, _, weight in OPERATORS.values()]
    for name in generator.random.choices(list(OPERATORS), weights, k=generator.random.randint(1, 7)):
        generator.operator(name)
    return {
        "seed": seed,
        "cache": generator.chance(0.5),
        "inMemory": generator.chance(0.75),
        "throttle": generator.chance(0.4),
        "headers": generator.chance(0.3),
        "optimize": generator.chance(0.35),
        "operators": generator.operators,
        "steps": generator.steps(),
    }

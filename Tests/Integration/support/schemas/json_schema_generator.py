"""Random JSON schemas and random instances."""

STRING, INTEGER, NUMBER = {"type": "string"}, {"type": "integer"}, {"type": "number"}


def record(properties, **keywords):
    return {"type": "object", "properties": properties, **keywords}


def random_schema(generator, depth):
    def some(**keywords):
        return {name: value for name, value in keywords.items() if generator.random() < 0.3}

    def child():
        return random_schema(generator, depth - 1)

    kind = generator.randrange(7 if depth else 3)
    if kind == 0:
        return {**STRING, **some(maxLength=generator.randint(0, 3), enum=generator.sample(["", "a", "bb"], 2))}
    if kind in (1, 2):
        return {**generator.choice([INTEGER, NUMBER]), **some(minimum=generator.randint(0, 2), multipleOf=2)}
    if kind == 3:
        return {"type": "array", **some(items=child(), maxItems=1)}
    if kind == 4:
        return {"anyOf": [child() for _ in range(generator.randint(1, 3))]}
    properties = some(a=child(), b=child())
    return record(properties, **some(additionalProperties=generator.choice([False, STRING]), required=list(properties)))


def random_instance(generator, depth):
    kind = generator.randrange(4 if depth else 2)
    if kind == 2:
        return [random_instance(generator, depth - 1) for _ in range(generator.randint(0, 2))]
    if kind == 3:
        return {name: random_instance(generator, depth - 1) for name in "abc" if generator.random() < 0.4}
    return generator.choice(["", "a", "bb", "long", 0, 1, 2, 1.5, None])

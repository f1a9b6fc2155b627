"""Random Connect schemas and values in the notation of `JsonConverter`, with the values that a Parquet reader returns."""

import base64
import ctypes
import datetime
import decimal

AVRO = "io.confluent.connect.avro."
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
LOGICAL = "org.apache.kafka.connect.data."
SCALARS = "boolean int8 int16 int32 int64 float double string bytes Date Time Timestamp Decimal enum fixed".split()


def struct(**fields):
    return {"type": "struct", "fields": [{"field": name, **schema} for name, schema in fields.items()]}


def decimal_schema(scale, precision=None):
    parameters = {"scale": str(scale)} | ({"connect.decimal.precision": str(precision)} if precision else {})
    return {"type": "bytes", "name": LOGICAL + "Decimal", "version": 1, "parameters": parameters}


def unscaled(number):
    """Returns the JSON form of a decimal's unscaled value."""
    return base64.b64encode(number.to_bytes(number.bit_length() // 8 + 1, signed=True)).decode()


class ConnectGenerator:
    def __init__(self, random):
        self.random, self.name_count = random, 0

    def name(self):
        self.name_count += 1
        return f"n{self.name_count}"

    def struct(self, depth=0):
        fields = {self.name(): self.schema(depth + 1) for _ in range(self.random.randint(1, 3 if depth else 17))}
        return struct(**fields) | {"name": self.name()}

    def schema(self, depth):
        kind = self.random.choice(SCALARS + ["struct", "array", "array", "map", "map", "union"] * 2 * (depth < 4))
        return self.required_schema(kind, depth) | {"optional": self.random.random() < 0.5}

    def required_schema(self, kind, depth=0):
        match kind:
            case "struct":
                return self.struct(depth)
            case "array":
                return {"type": kind, "items": self.schema(depth + 1)}
            case "map":
                keys = {"type": self.random.choice(["string", "int64"])}
                return {"type": kind, "keys": keys, "values": self.schema(depth + 1)}
            case "union":
                names = {"long": "int64", "string": "string", "boolean": "boolean"}
                members = {name: {"type": member, "optional": True} for name, member in names.items()}
                return struct(**members) | {"name": AVRO + "Union"}
            case "Date" | "Time" | "Timestamp":
                return {"type": "int64" if kind == "Timestamp" else "int32", "name": LOGICAL + kind, "version": 1}
            case "Decimal":
                precision = self.random.choice([1, 4, 9, 10, 18, 19, 38, None])
                return decimal_schema(self.random.randint(0, precision or 38), precision)
            case "enum":
                name = self.name()
                parameters = {AVRO + "Enum": name} | {f"{AVRO}Enum.{symbol}": symbol for symbol in "ABC"}
                return {"type": "string", "name": name, "parameters": parameters}
            case "fixed":
                size = str(self.random.randint(1, 20))
                return {"type": "bytes", "name": self.name(), "parameters": {"connect.fixed.size": size}}
        return {"type": kind}

    def value(self, schema):
        """Returns a random value twice: as `JsonConverter` reads it, and as a Parquet reader returns it."""
        if schema.get("optional") and self.random.random() < 0.25:
            return None, None
        count = self.random.choice([0, 1, 2, 4])
        match schema["type"]:
            case "struct" if schema["name"] == AVRO + "Union":
                index, field = self.random.choice(list(enumerate(schema["fields"])))
                written, read = self.scalar(field)
                return {field["field"]: written}, {f"member{n}": read if n == index else None for n in range(3)}
            case "struct":
                pairs = {field["field"]: self.value(field) for field in schema["fields"]}
                return tuple({name: pair[side] for name, pair in pairs.items()} for side in (0, 1))
            case "array":
                pairs = [self.value(schema["items"]) for _ in range(count)]
                return [written for written, _ in pairs], [read for _, read in pairs]
            case "map":
                pairs = {self.scalar(schema["keys"])[0]: self.value(schema["values"]) for _ in range(count)}
                written, read = ([(key, pair[side]) for key, pair in pairs.items()] for side in (0, 1))
                if schema["keys"]["type"] == "string":
                    return dict(written), read
                return written, [{"key": key, "value": value} for key, value in read]
        return self.scalar(schema)

    def integer(self, lowest, highest):
        return self.random.choice([lowest, highest, 0, 1, self.random.randint(lowest, highest)])

    def scalar(self, schema):
        random, kind, parameters = self.random, schema["type"], schema.get("parameters", {})
        match schema.get("name", "").removeprefix(LOGICAL):
            case "Date":
                days = self.integer(-719_162, 2_932_896)
                return days, EPOCH.date() + datetime.timedelta(days)
            case "Time":
                millis = self.integer(0, 86_399_999)
                return millis, (EPOCH + datetime.timedelta(milliseconds=millis)).time()
            case "Timestamp":
                millis = self.integer(-62 * 10**12, 253 * 10**12)
                return millis, EPOCH + datetime.timedelta(milliseconds=millis)
            case "Decimal":
                highest = 10 ** int(parameters.get("connect.decimal.precision", 38)) - 1
                number = self.integer(-highest, highest)
                return unscaled(number), decimal.Decimal(f"{number}E-{parameters['scale']}")
        if kind == "bytes":
            data = random.randbytes(int(parameters.get("connect.fixed.size", random.choice([0, 1, 9, 600]))))
            return base64.b64encode(data).decode(), data
        if kind == "string":
            text = "".join(random.choices('az"\\\n\0é😀', k=random.choice([0, 1, 20])))
            value = random.choice("ABC") if parameters else text
        elif kind == "boolean":
            value = random.random() < 0.5
        elif kind in ("float", "double"):
            value = random.choice([0.0, -0.0, 1.5, random.uniform(-1, 1) * 10 ** random.randint(-30, 30)])
            value = ctypes.c_float(value).value if kind == "float" else value
        else:
            limit = 2 ** (int(kind.removeprefix("int")) - 1)
            value = self.integer(-limit, limit - 1)
        return value, value

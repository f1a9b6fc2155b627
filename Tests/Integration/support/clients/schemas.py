"""The message schemas, and the operations on their values that generators of requests need."""

from support.clients.raw_client import MESSAGES, codec


def request(api):
    return MESSAGES[api + "Request"]


def response(api):
    return MESSAGES[api + "Response"]


def members(message, field):
    """The fields of a struct-typed field, or None for a scalar type."""
    return message["members"].get(field["type"], []) if field["type"][0].isupper() else None


def project(message, value, version, fields=None):
    """A deep copy of `value` with exactly the fields of `version`. Missing fields get their default.

    A caller can therefore describe a request once, with the fields of all versions.
    """
    fields = message["fields"] if fields is None else fields
    optional = ["_unknown", *(field["name"] for field in fields.extensions)]
    unknown = value.keys() - {field["name"] for field in fields} - set(optional)
    assert not unknown, f"{message['name']} has no field {unknown}"
    projected = {name: value[name] for name in optional if name in value}
    for field in fields:
        if not codec.within(version, field["versions"]):
            continue
        item = value[field["name"]] if field["name"] in value else codec.default_of(message, field)
        if item is None and not codec.within(version, field["nullable"]):
            item = codec.default_of(message, {**field, "default": None})
        nested = members(message, field)
        if item is not None and field["array"]:
            item = list(item) if nested is None else [project(message, each, version, nested) for each in item]
        elif item is not None and nested is not None:
            item = project(message, item, version, nested)
        projected[field["name"]] = item
    return projected


def walk(value):
    """Yields the name and value of every field, at any depth."""
    for name, item in value.items():
        yield name, item
        for each in item if isinstance(item, list) else [item]:
            if isinstance(each, dict):
                yield from walk(each)


def error_codes(decoded):
    """The error codes other than NONE anywhere in a response."""
    return {item for name, item in walk(decoded) if name.endswith("ErrorCode") and item}


def abbreviate(value):
    """A one-line rendering in which long strings and arrays are cut and followed by their length."""
    if isinstance(value, dict):
        return "{" + ", ".join(f"{name}: {abbreviate(item)}" for name, item in value.items()) + "}"
    if isinstance(value, list):
        return "[" + ", ".join(map(abbreviate, value[:6])) + (f", ...{len(value)} entries]" if len(value) > 6 else "]")
    if isinstance(value, (str, bytes)):
        show = ascii if isinstance(value, str) else bytes.hex
        return show(value) if len(value) <= 120 else f"{show(value[:61])}...({len(value)} long)"
    return repr(value)

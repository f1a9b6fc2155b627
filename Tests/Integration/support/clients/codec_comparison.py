"""Compares Martlet's encoding of each message with the encoding of another client library."""

from support.clients.raw_client import codec


class FieldByField:
    """A mixin that compares a value from the independent codec with another client's decoding of the same bytes."""

    def compare(self, message, fields, value, theirs, version, path):
        """Compares every field that exists in `version`, matching fields by name."""
        for field in fields:
            if not codec.within(version, field["versions"]):
                continue
            found, wanted = self.found(theirs, field["name"]), value[field["name"]]
            here = f"{path}.{field['name']}"
            members = message["members"].get(field["type"])
            if members and wanted is not None:
                pairs = list(zip(wanted, found)) if field["array"] else [(wanted, found)]
                self.assertEqual(len(pairs), len(wanted) if field["array"] else 1, here)
                for ours, their in pairs:
                    self.compare(message, members, ours, their, version, here)
            else:
                self.compare_plain(found, wanted, here)

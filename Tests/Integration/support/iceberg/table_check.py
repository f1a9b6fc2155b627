"""Compares an Iceberg table with the rows that it must have. No single reader exposes every fault, so three read it."""

import collections
import datetime
import uuid

import pyarrow
import pyarrow.compute
import pyarrow.parquet
from pyiceberg.conversions import from_bytes
from pyiceberg.manifest import DataFileContent
from pyiceberg.types import ListType, MapType, StructType

from support.iceberg.readers import ChDB, DuckDB, PyIceberg, reader

READERS = PyIceberg, DuckDB, ChDB
EXAMPLES = 3


def normalized_primitive(kind, value):
    match kind, value:
        case "string", bytes():
            return value.decode()
        case "timestamp", datetime.datetime():
            return value.replace(tzinfo=None)
        case "timestamptz", datetime.datetime():
            return value.astimezone(datetime.UTC)
        case "time", int():
            return (datetime.datetime.min + datetime.timedelta(microseconds=value)).time()
        case "uuid", str():
            return uuid.UUID(value)
        case "uuid", bytes():
            return uuid.UUID(bytes=value)
        case "float" | "double", float() if value != value:
            return "NaN"
    return value


def normalized(kind, value, has_null_containers=True):
    """Returns a hashable form of a value that does not depend on the reader. A missing field of a struct is null."""

    def inner(inner_kind, inner_value):
        return normalized(inner_kind, inner_value, has_null_containers)

    if value is None:
        return None
    match kind:
        case StructType():
            unknown = value.keys() - {field.name for field in kind.fields}
            assert not unknown, f"The table lacks the columns {unknown}. It has {kind}."
            result = tuple(inner(field.field_type, value.get(field.name)) for field in kind.fields)
            is_empty = not any(result)
        case ListType():
            result = tuple(inner(kind.element_type, element) for element in value)
            is_empty = not result
        case MapType():
            pairs = value.items() if isinstance(value, dict) else value
            result = frozenset((inner(kind.key_type, key), inner(kind.value_type, each)) for key, each in pairs)
            is_empty = not result
        case _:
            return normalized_primitive(str(kind), value)
    return None if is_empty and not has_null_containers else result


def assert_same_rows(table, actual, expected, description, has_null_containers=True):
    fields = table.schema().fields

    def counted(rows):
        unknown = {name for row in rows for name in row} - {field.name for field in fields}
        assert not unknown, f"{description}: the table lacks the columns {unknown}."
        return collections.Counter(
            tuple(normalized(field.field_type, row.get(field.name), has_null_containers) for field in fields)
            for row in rows
        )

    def examples(rows):
        return f"{rows.total()} rows, such as {[repr(row)[:400] for row in list(rows)[:EXAMPLES]]}"

    found, wanted = counted(actual), counted(expected)
    assert found == wanted, (
        f"{description} of {table.metadata_location} with the columns {[field.name for field in fields]}\n"
        f"  lacks {examples(wanted - found)}\n  and has too many: {examples(found - wanted)}"
    )


def conditions(table, rows):
    """Yields a condition for the nulls, the lowest value and the highest value of each top-level primitive column."""
    for field in table.schema().fields:
        if field.field_type.is_primitive:
            values = [value for row in rows if (value := row.get(field.name)) is not None and value == value]
            for value in dict.fromkeys([None, min(values, default=None), max(values, default=None)]):
                yield field, value


def assert_reader_returns(engine, table, rows):
    """Checks a full scan, `count(*)` and the filters on each column with one reader."""
    name = type(engine).__name__
    assert_same_rows(table, engine.rows(table), rows, f"{name}'s full scan", engine.has_null_containers)
    count = engine.count(table)
    assert count == len(rows), f"{name} counts {count} rows instead of {len(rows)} in {table.metadata_location}"
    for field, value in conditions(table, rows):
        if str(field.field_type) in engine.incomparable_types:
            continue
        selected = [row for row in rows if row.get(field.name) == value]
        description = f"{name}'s filter on {field.name} = {repr(value)[:100]}"
        assert_same_rows(table, engine.rows(table, (field, value)), selected, description, engine.has_null_containers)


def live_files(table, snapshot=None):
    """Returns the data files and the delete files of a snapshot, by default the current one."""
    snapshot = snapshot or table.current_snapshot()
    manifests = snapshot.manifests(table.io) if snapshot else []
    return [entry.data_file for manifest in manifests for entry in manifest.fetch_manifest_entry(table.io)]


def data_files(table):
    return [file for file in live_files(table) if file.content == DataFileContent.DATA]


def delete_files(table):
    return [file for file in live_files(table) if file.content != DataFileContent.DATA]


def assert_snapshots_are_readable(table):
    """Reads every retained snapshot, and checks that none references a file twice or has equality deletes."""
    files_by_manifest = {}
    for snapshot in table.snapshots():
        files = []
        for manifest in snapshot.manifests(table.io):
            if manifest.manifest_path not in files_by_manifest:
                files_by_manifest[manifest.manifest_path] = manifest.fetch_manifest_entry(table.io)
            files += [entry.data_file for entry in files_by_manifest[manifest.manifest_path]]
        # One Puffin file can hold the deletion vectors of several data files.
        paths = collections.Counter(file.file_path for file in files if file.file_format.name != "PUFFIN")
        repeated = [path for path, count in paths.items() if count > 1]
        assert not repeated, f"The snapshot {snapshot.snapshot_id} references these files twice: {repeated}"
        assert all(file.content != DataFileContent.EQUALITY_DELETES for file in files), "It has equality deletes."
        reader(DuckDB).rows_of_snapshot(table, snapshot.snapshot_id)


def storage_values(column):
    """Returns the values of an Arrow column without nulls and NaNs, in the form of PyIceberg's decoded bounds."""
    column = column.combine_chunks().drop_null()
    column = column.storage if isinstance(column, pyarrow.ExtensionArray) else column
    if pyarrow.types.is_temporal(column.type):
        column = column.view(pyarrow.int32() if column.type.bit_width == 32 else pyarrow.int64())
    return [value for value in column.to_pylist() if value == value]


def assert_statistics_hold(table):
    """Compares the manifests with each live data file, because the filters probe only the bounds of the whole table."""
    kinds = {field.field_id: field.field_type for field in table.schema().fields if field.field_type.is_primitive}
    for file in data_files(table):
        with table.io.new_input(file.file_path).open() as stream:
            data = stream.read()
        content = pyarrow.parquet.ParquetFile(pyarrow.BufferReader(data)).read(use_threads=False)
        assert (file.file_size_in_bytes, file.record_count) == (len(data), len(content)), file.file_path
        for field, column in zip(content.schema, content.columns, strict=True):
            field_id, where = int(field.metadata[b"PARQUET:field_id"]), f"{field.name} in {file.file_path}"
            if field_id not in kinds:
                continue
            nulls = (file.null_value_counts or {}).get(field_id, column.null_count)
            assert nulls == column.null_count, f"The null count of {where} is wrong."
            values = storage_values(column)
            for bounds, extreme in (file.lower_bounds or {}, min), (file.upper_bounds or {}, max):
                if values and field_id in bounds:
                    bound = from_bytes(kinds[field_id], bounds[field_id])
                    assert extreme(bound, *values) == bound, f"The bound {bound!r} of {where} hides rows."


def assert_table_has(table, rows):
    """Performs all checks. `table` is a PyIceberg table, and `rows` are dictionaries, in any order."""
    for kind in READERS:
        assert_reader_returns(reader(kind), table, rows)
    assert_snapshots_are_readable(table)
    assert_statistics_hold(table)

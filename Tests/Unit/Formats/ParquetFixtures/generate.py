"""Write the files that ParquetReaderTests reads, with pyarrow and DuckDB.

Usage: generate.py [FOLDER [ROWS]]. The test reads another folder if MARTLET_PARQUET_FIXTURES names it.
"""

import sys
from decimal import Decimal
from pathlib import Path

import duckdb
import pyarrow as pa
import pyarrow.parquet as pq

folder = Path(sys.argv[1]) if len(sys.argv) > 1 else Path(__file__).parent
rows = range(int(sys.argv[2]) if len(sys.argv) > 2 else 150)


def column(values, kind):
    return pa.array([None if row % 7 == 3 else value for row, value in enumerate(values)], kind)


table = pa.table(
    {
        "flag": column([row % 3 == 0 for row in rows], pa.bool_()),
        "int": column([(row % 2) * (2**32 - 1) - 2**31 for row in rows], pa.int32()),
        "long": column([row * row - 500 for row in rows], pa.int64()),
        "float": column([row / 4 for row in rows], pa.float32()),
        "text": column([f"é{row // 9}" for row in rows], pa.string()),
        "decimal": column([Decimal(row - 100) / 100 for row in rows], pa.decimal128(12, 2)),
        "millis": column(rows, pa.timestamp("ms")),
        "nanos": column([row * 1000 for row in rows], pa.timestamp("ns")),
        "list": column([[row, None, 1][: row % 4] for row in rows], pa.list_(pa.int64())),
        "map": column(
            [[("k", {"a": row})][: row % 2] for row in rows], pa.map_(pa.string(), pa.struct([("a", pa.int64())]))
        ),
    }
)


def write(name, compression, version, encodings=None, **options):
    pq.write_table(
        table,
        folder / f"{name}.parquet",
        compression=compression,
        data_page_version=version,
        column_encoding=encodings,
        use_dictionary=encodings is None,
        store_schema=False,
        write_statistics=False,
        write_batch_size=len(rows) // 3,
        data_page_size=64,
        **options,
    )


delta = dict.fromkeys(["int", "long", "millis"], "DELTA_BINARY_PACKED")
prefixes = dict.fromkeys(["text", "decimal"], "DELTA_BYTE_ARRAY")
split = dict.fromkeys(["int", "long", "float", "decimal"], "BYTE_STREAM_SPLIT")
write("dictionary", "none", "1.0", row_group_size=len(rows) * 2 // 3)
write("plain", "gzip", "1.0", {}, write_page_checksum=True, store_decimal_as_integer=True)
write("delta", "none", "2.0", delta | prefixes | {"flag": "RLE"})
write("split", "lz4", "2.0", split | {"text": "DELTA_LENGTH_BYTE_ARRAY"}, write_page_checksum=True)
for version, codec in [("v1", "snappy"), ("v2", "zstd")]:
    path = folder / f"duckdb-{version}.parquet"
    duckdb.from_arrow(table).create_view("source")
    duckdb.sql(f"COPY source TO '{path}' (PARQUET_VERSION {version}, COMPRESSION {codec})")

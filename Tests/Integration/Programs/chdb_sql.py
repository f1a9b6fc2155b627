"""Runs queries with chDB. Reads each query from standard input, and writes its rows or its error, all as pickles."""

import pickle
import sys

import chdb.session

session = chdb.session.Session()
session.query("SET max_threads = 1, output_format_arrow_string_as_string = 0, session_timezone = 'UTC'")
while sys.stdin.buffer.peek():
    try:
        result = session.query(pickle.load(sys.stdin.buffer), "ArrowTable").to_pylist()
    except Exception as error:
        result = RuntimeError(f"chDB failed: {error}")
    pickle.dump(result, sys.stdout.buffer)
    sys.stdout.buffer.flush()

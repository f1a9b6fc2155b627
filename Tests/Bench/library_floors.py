"""Measures the CPU time that the codecs and the cipher alone need for the large batch of `operations`.

No broker can validate, compress or encrypt that batch in less time with these libraries.
"""

import ctypes
import time
import zlib
from collections.abc import Callable
from ctypes import byref, c_int, c_size_t, c_void_p

from operations.records import values
from report import Report
from support.clients.raw_client import record

REPETITIONS = 50
TLS_RECORD_BYTES, LZ4_BLOCK_BYTES = 16 << 10, 64 << 10
OUTPUT = ctypes.create_string_buffer(2 << 20)
CAPACITY = c_size_t(len(OUTPUT))

Steps = dict[str, Callable[[], object]]


def pieces(data: bytes, size: int) -> list[bytes]:
    return [data[start : start + size] for start in range(0, len(data), size)]


def pointer(function: Callable[..., int]) -> c_void_p:
    """Calls a C function that has no parameters and returns a pointer."""
    function.restype = c_void_p  # type: ignore[attr-defined]
    return c_void_p(function())


def gzip_steps(data: bytes) -> Steps:
    packed = zlib.compress(data, wbits=-15)
    return {"gzip, decompress": lambda: zlib.decompress(packed, -15, len(data))}


def lz4_steps(data: bytes) -> Steps:
    library, blocks = ctypes.CDLL("liblz4.so.1"), pieces(data, LZ4_BLOCK_BYTES)

    def compress(block: bytes) -> int:
        return int(library.LZ4_compress_default(block, OUTPUT, len(block), len(OUTPUT)))

    packed = [ctypes.string_at(OUTPUT, compress(block)) for block in blocks]

    def decompress() -> None:
        assert sum(library.LZ4_decompress_safe(each, OUTPUT, len(each), len(OUTPUT)) for each in packed) == len(data)

    return {"lz4, decompress": decompress, "lz4, compress": lambda: list(map(compress, blocks))}


def snappy_steps(data: bytes) -> Steps:
    library, size = ctypes.CDLL("libsnappy.so.1"), c_size_t(len(OUTPUT))
    assert library.snappy_compress(data, c_size_t(len(data)), OUTPUT, byref(size)) == 0
    packed = ctypes.string_at(OUTPUT, size.value)

    def decompress() -> None:
        assert library.snappy_uncompress(packed, c_size_t(len(packed)), OUTPUT, byref(c_size_t(len(OUTPUT)))) == 0

    return {"snappy, decompress": decompress}


def zstd_steps(data: bytes) -> Steps:
    library = ctypes.CDLL("libzstd.so.1")
    compressor, decompressor = pointer(library.ZSTD_createCCtx), pointer(library.ZSTD_createDCtx)

    def compress() -> int:
        return int(library.ZSTD_compressCCtx(compressor, OUTPUT, CAPACITY, data, c_size_t(len(data)), 3))

    packed = ctypes.string_at(OUTPUT, compress())

    def decompress() -> None:
        assert library.ZSTD_decompressDCtx(decompressor, OUTPUT, CAPACITY, packed, c_size_t(len(packed))) == len(data)

    return {"zstd, decompress": decompress, "zstd, compress": compress}


def cipher_steps(data: bytes) -> Steps:
    library, records = ctypes.CDLL("libcrypto.so.3"), pieces(data, TLS_RECORD_BYTES)
    context, written = pointer(library.EVP_CIPHER_CTX_new), byref(c_int())
    assert library.EVP_EncryptInit_ex(context, pointer(library.EVP_aes_256_gcm), None, bytes(32), bytes(12)) == 1

    def encrypt() -> None:
        assert all(library.EVP_EncryptUpdate(context, OUTPUT, written, each, len(each)) == 1 for each in records)

    return {"AES-256-GCM": encrypt}


def microseconds(step: Callable[[], object]) -> float:
    began = time.thread_time()
    for _ in range(REPETITIONS):
        step()
    return (time.thread_time() - began) / REPETITIONS * 1e6


def measure(report: Report, runs: int) -> None:
    data = b"".join(record(value, offset_delta=index) for index, value in enumerate(values()))
    for steps in gzip_steps, lz4_steps, snappy_steps, zstd_steps, cipher_steps:
        for name, step in steps(data).items():
            figures = [microseconds(step) for _ in range(runs)]
            report.row(f"floor: {name}: {len(values()):,} records", figures, "us", digits=0)

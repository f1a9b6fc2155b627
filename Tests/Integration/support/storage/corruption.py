"""Corrupts files on disk."""

import os


def flip(path, at=None):
    """Flips one bit at byte position `at`, or in the middle of the file by default."""
    with open(path, "r+b") as file:
        file.seek(0, os.SEEK_END)
        place = file.tell() // 2 if at is None else at
        file.seek(place)
        byte = file.read(1)[0]
        file.seek(place)
        file.write(bytes([byte ^ 4]))
        file.flush()
        os.fsync(file.fileno())

"""A drive with a volatile write cache, which keeps a random subset of its unflushed sectors in a power loss.

The drive is a FUSE file behind a loop device. The loop device turns each flush request, and each write with the FUA
flag, into an fsync of that file. As a script, this module is the FUSE server of one drive:

    volatile_drive.py IMAGE MOUNT_POINT SEED

A line on the server's standard input cuts the power. The server then prints the numbers of kept and unflushed sectors.
"""

import ctypes.util
import errno
import importlib.util
import os
import random
import select
import stat
import subprocess
import sys
import threading
import time

SECTOR = 512
# Each power loss draws the probability that a sector is kept from these values.
KEEP_PROBABILITIES = (0.1, 0.5, 0.9)
# The power of a drive fails after this number of seconds if no flush request arrives.
FLUSH_WAIT = 0.2
# The limit of every wait for the server, in seconds.
TIMEOUT = 60
# The status with which libfuse reports that it could not read the next request.
FUSE_LOOP_FAILED = 8


def missing_prerequisite():
    """Returns the reason why this machine cannot serve a FUSE file, or None if it can."""
    if not os.path.exists("/dev/fuse"):
        return "there is no /dev/fuse here"
    if not importlib.util.find_spec("mfusepy") or not ctypes.util.find_library("fuse3"):
        return "mfusepy or libfuse3 is not installed: make deps"
    return None


class VolatileDrive:
    """A drive that mounts the file system in `image` on `directory`, and works until its first power loss.

    The seed determines which sectors are kept of a given cache. The contents of the cache depend on timing.
    """

    def __init__(self, image, directory, seed):
        mount_point = f"{image}.fuse"
        os.makedirs(mount_point, exist_ok=True)
        self.server = subprocess.Popen(
            [sys.executable, "-P", __file__, image, mount_point, str(seed)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        deadline = time.monotonic() + TIMEOUT
        while not os.path.ismount(mount_point):
            assert self.server.poll() is None and time.monotonic() < deadline, "the FUSE server did not start"
            time.sleep(0.01)
        try:
            subprocess.run(["mount", "-o", "loop", f"{mount_point}/drive", directory], check=True, timeout=TIMEOUT)
        finally:
            # Only the loop device now holds the FUSE mount. Unmounting `directory` detaches that device, which ends
            # the server.
            subprocess.run(["umount", "-l", mount_point], check=True)

    def lose_power(self):
        """Cuts the power, so that all further requests fail. Returns the numbers of kept and unflushed sectors."""
        print(file=self.server.stdin, flush=True)
        assert select.select([self.server.stdout], [], [], TIMEOUT)[0], "the FUSE server did not respond"
        kept, unflushed = map(int, self.server.stdout.readline().split())
        return kept, unflushed

    def wait_until_detached(self):
        """Waits for the end of the server. The caller has unmounted the file system."""
        with self.server:
            assert self.server.wait(TIMEOUT) == 0, "the FUSE server failed"


class DriveFile:
    """The FUSE operations of a drive. Writes change the image at once, and a power loss undoes some of them."""

    use_ns = True

    def __init__(self, image, seed):
        self.image = os.open(image, os.O_RDWR)
        self.random = random.Random(seed)
        # The offset and the previous contents of each write since the last flush, in order.
        self.unflushed = []
        self.mutex = threading.Lock()
        self.fails_at_flush = False
        self.is_off = threading.Event()

    def getattr(self, path, handle=None):
        if path == "/":
            return {"st_mode": stat.S_IFDIR | 0o700, "st_nlink": 2}
        return {"st_mode": stat.S_IFREG | 0o600, "st_nlink": 1, "st_size": os.fstat(self.image).st_size}

    def read(self, path, size, offset, handle):
        with self.mutex:
            self._require_power()
            return os.pread(self.image, size, offset)

    def write(self, path, data, offset, handle):
        with self.mutex:
            self._require_power()
            self.unflushed.append((offset, os.pread(self.image, len(data), offset)))
            return os.pwrite(self.image, data, offset)

    def fsync(self, path, is_data_only, handle):
        with self.mutex:
            if self.fails_at_flush and self.unflushed:
                self.is_off.set()
            self._require_power()
            self.unflushed.clear()
            return 0

    def _require_power(self):
        if self.is_off.is_set():
            raise OSError(errno.EIO, "The drive has no power")

    def lose_power(self):
        """Cuts the power during the next flush, when the cache is fullest. Returns the kept and unflushed sectors."""
        self.fails_at_flush = True
        self.is_off.wait(FLUSH_WAIT)
        with self.mutex:
            self.is_off.set()
        # The versions of each sector, beginning with the flushed version. The image has the newest version.
        versions = {}
        for offset, previous in self.unflushed:
            for start in range(0, len(previous), SECTOR):
                versions.setdefault(offset + start, []).append(previous[start : start + SECTOR])
        probability, kept = self.random.choice(KEEP_PROBABILITIES), 0
        for offset, (flushed, *cached) in sorted(versions.items()):
            is_kept = self.random.random() < probability
            kept += is_kept
            cached.append(os.pread(self.image, SECTOR, offset))
            os.pwrite(self.image, self.random.choice(cached) if is_kept else flushed, offset)
        return kept, len(versions)


def serve(image, mount_point, seed):
    os.environ["FUSE_LIBRARY_NAME"] = "fuse3"
    import mfusepy

    drive = DriveFile(image, int(seed))

    def follow_commands():
        while os.read(sys.stdin.fileno(), 1):
            print(*drive.lose_power(), flush=True)
        # The test has ended without unmounting. If this process exited as the last one of its mount namespace, the
        # kernel would wait for it to serve the unmount. The exec closes the FUSE connection first.
        os.execvp("false", ["false"])

    threading.Thread(target=follow_commands, daemon=True).start()
    try:
        mfusepy.FUSE(drive, mount_point, foreground=True, nothreads=True, direct_io=True)
    except RuntimeError as error:
        # The kernel aborts the connection if the unmount overtakes the request that closes the file.
        if error.args != (FUSE_LOOP_FAILED,):
            raise


if __name__ == "__main__":
    serve(*sys.argv[1:])

"""Small loop-mounted file systems that a test can fill."""

import os
import subprocess

MIB = 1 << 20
# ext4 reserves no blocks for root, and does not initialize its tables in the background after the mount.
FORMAT_OPTIONS = {"ext4": ["-m", "0", "-E", "lazy_itable_init=0"], "xfs": []}


def mount_skip_reason():
    """Returns the reason why this user cannot mount a loop device, or None if mounting is possible."""
    if os.geteuid() != 0:
        return "mounting a file system needs root"
    if not os.path.exists("/dev/loop-control"):
        return "there are no loop devices here"
    return None


class SmallDisk:
    """A small ext4 or XFS file system that is loop-mounted on a directory. XFS needs at least 300 MiB."""

    def __init__(self, directory, mebibytes=64, file_system="ext4", image=None, inodes=None, block_size=None):
        self.directory = directory
        self.image = image or directory + ".img"
        self.ballast = os.path.join(directory, "ballast")
        os.makedirs(directory)
        with open(self.image, "wb") as file:
            file.truncate(mebibytes * MIB)
        options = [*FORMAT_OPTIONS[file_system], *(["-N", str(inodes)] if inodes else [])]
        if block_size:
            options += ["-b", str(block_size)]
        subprocess.run([f"mkfs.{file_system}", "-q", *options, self.image], check=True)
        self.mount()

    def mount(self):
        subprocess.run(["mount", "-o", "loop", self.image, self.directory], check=True)

    def fill(self, leave=0):
        """Fills the file system except for `leave` bytes."""
        stats = os.statvfs(self.directory)
        size = stats.f_bavail * stats.f_frsize - leave
        with open(self.ballast, "wb", buffering=0) as file:
            try:
                os.posix_fallocate(file.fileno(), 0, size)
            except OSError:
                pass
            try:
                # Fill any space that remains after the large allocation and its metadata.
                while not leave:
                    file.seek(0, os.SEEK_END)
                    file.write(bytes(4096))
                    file.flush()
            except OSError:
                pass

    def free_space(self):
        os.remove(self.ballast)

    def unmount(self):
        subprocess.run(["umount", "-l", self.directory], check=False)


SKIP_REASON = mount_skip_reason()

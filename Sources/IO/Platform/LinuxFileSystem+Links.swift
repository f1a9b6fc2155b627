internal import Glibc
package import Model
package import Ports

extension LinuxFileSystem {
    package enum FileType { case regularFile, directory }

    /// Gives a file a second name atomically. Throws `alreadyExists` if that name is in use.
    package func link(_ existing: String, to path: String) throws(FileError) {
        guard unsafe Glibc.link(existing, path) == 0 else { throw lastError("link", path) }
    }

    /// Removes a directory if it is empty. Returns false if it has entries, is missing, or is a mount point or a link.
    package func removeDirectoryIfEmpty(_ path: String) throws(FileError) -> Bool {
        if unsafe rmdir(path) == 0 { return true }
        let code = errno
        guard [ENOTEMPTY, EEXIST, ENOENT, EBUSY, ENOTDIR].contains(code) else {
            throw FileError(Errno(code), operation: "rmdir", path: path)
        }
        return false
    }

    /// Returns the size in bytes and the modification time of a file, or nil if the path names no file of this type.
    package func status(of type: FileType, at path: String) throws(FileError)
        -> (size: Int64, modificationTime: Timestamp)?
    {
        var status = stat()
        guard unsafe stat(path, &status) == 0 else {
            guard errno == ENOENT || errno == ENOTDIR else { throw lastError("stat", path) }
            return nil
        }
        guard status.st_mode & S_IFMT == (type == .directory ? S_IFDIR : S_IFREG) else {
            return nil
        }
        let time = status.st_mtim
        return (
            Int64(status.st_size),
            Timestamp(Int64(time.tv_sec) &* 1_000 &+ Int64(time.tv_nsec) / 1_000_000)
        )
    }
}

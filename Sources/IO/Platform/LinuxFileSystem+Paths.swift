internal import Glibc
package import Ports

extension LinuxFileSystem {
    /// Creates a directory that only this user can access, and returns its path, which is `prefix` and a random suffix.
    package func createTemporaryDirectory(prefix: String) throws(FileError) -> String {
        var path = Array((prefix + "XXXXXX").utf8CString)
        // SAFETY: mkdtemp replaces the last six characters of the null-terminated string.
        let isCreated = unsafe path.withUnsafeMutableBufferPointer { buffer in
            unsafe buffer.baseAddress.flatMap { unsafe mkdtemp($0) } != nil
        }
        guard isCreated else { throw lastError("mkdtemp", prefix) }
        return String(decoding: path.dropLast().map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Returns the absolute path without symbolic links, `.` and `..`. The last component need not exist, but it must
    /// not be a link to a missing file, because creating the file would follow that link.
    package func canonicalPath(_ path: String) throws(FileError) -> String {
        guard !path.utf8.contains(0) else {
            throw FileError(Errno(EINVAL), operation: "resolve", path: path)
        }
        var resolved = [UInt8](repeating: 0, count: Int(PATH_MAX))
        // SAFETY: realpath writes at most PATH_MAX bytes, including the terminator.
        if unsafe realpath(path, &resolved) != nil {
            return String(decoding: resolved.prefix { $0 != 0 }, as: UTF8.self)
        }
        let error = lastError("resolve", path)
        var fileStatus = stat()
        let name = String(
            decoding: path.utf8.reversed().prefix { $0 != UInt8(ascii: "/") }.reversed(),
            as: UTF8.self)
        // Another thread or process may have created the file since the call of realpath.
        let isLink = unsafe lstat(path, &fileStatus) == 0 && fileStatus.st_mode & S_IFMT == S_IFLNK
        guard error.kind == .notFound, !["", ".", ".."].contains(name), !isLink else {
            throw error
        }
        let parent = try canonicalPath(
            String(decoding: path.utf8.dropLast(name.utf8.count), as: UTF8.self) + ".")
        return parent == "/" ? "/\(name)" : "\(parent)/\(name)"
    }
}

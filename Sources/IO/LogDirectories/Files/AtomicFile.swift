package import Bytes
package import Ports

/// A small file that is replaced atomically. The new contents are written to a `.tmp` file, which is synced and
/// renamed. Then the directory is synced.
package struct AtomicFile {
    let fileSystem: any FileSystem
    package let path: String

    package static let temporarySuffix = ".tmp"
    /// The maximum size of a text file that is read into memory.
    package static let textFileBytesMax = 64 << 20

    package init(fileSystem: any FileSystem, path: String) {
        self.fileSystem = fileSystem
        self.path = path
    }

    var directory: String { PathName.parent(of: path) }

    /// Returns the contents, or nil if the file does not exist. Throws without reading if it exceeds `limit` bytes.
    package func read(limit: Int = Self.textFileBytesMax) throws(LogError) -> SharedBytes? {
        do throws(FileError) {
            let file = try fileSystem.open(path, .read)
            defer { file.close() }
            let size = try file.size()
            guard size <= Int64(limit) else {
                throw FileError(
                    .failed, operation: "read", path: path,
                    reason: "the file has \(size) bytes, but the limit is \(limit)")
            }
            return try file.read(at: 0, count: Int(size))
        } catch {
            if error.kind == .notFound { return nil }
            throw .file(error)
        }
    }

    /// Replaces the file's contents atomically. With `isDurable`, they survive a power failure once this returns.
    /// Otherwise the caller must later sync the returned file and the directory.
    @discardableResult
    package func replace(with bytes: SharedBytes, isDurable: Bool = true) throws(FileError)
        -> any File
    {
        let temporary = path + Self.temporarySuffix
        let file = try fileSystem.open(temporary, .replace)
        do throws(FileError) {
            if !bytes.isEmpty { try file.write([bytes], at: 0) }
        } catch {
            discardPartialWrite(file)
            throw error
        }
        if isDurable { try file.sync() }
        try fileSystem.rename(temporary, to: path)
        if isDurable { try fileSystem.syncDirectory(directory) }
        return file
    }

    /// Empties a partially written temporary file to free its space on a full disk. A failure is ignored, because the
    /// next replacement truncates the file anyway.
    private func discardPartialWrite(_ file: any File) {
        do throws(FileError) {
            try file.truncate(to: 0)
        } catch {
            assert(error.kind != .notFound, "an open file must exist")
        }
    }
}

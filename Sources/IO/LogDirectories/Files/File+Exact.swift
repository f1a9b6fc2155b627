public import Bytes
public import Ports

extension File {
    /// Reads exactly `count` bytes. A short read is reported as a disk error.
    @inlinable
    package func readExactly(at offset: Int64, count: Int) throws(LogError) -> SharedBytes {
        let bytes = try onDisk { () throws(FileError) in try read(at: offset, count: count) }
        guard bytes.count == count else {
            throw .file(
                FileError(
                    .failed, operation: "read", path: path,
                    reason: "unexpected end of file at byte \(offset + Int64(bytes.count))"))
        }
        return bytes
    }

    /// Returns the file's current size in bytes.
    package func sizeOnDisk() throws(LogError) -> Int64 {
        try onDisk { () throws(FileError) in try size() }
    }
}

public import Bytes
public import Ports

/// A sequential writer of a new file that will not be read soon.
///
/// The writer copies the data into its own buffer, and writes that buffer with `O_DIRECT` to bypass the page cache.
/// Allocating and writing back the cache's pages would cost several times as much CPU time as this memory copy
/// (docs/design/backup.md).
///
/// The writer still uses the page cache in two cases: for the file's last partial block, and if the file system rejects
/// direct I/O. The caller must sync the file, because direct I/O flushes neither the file's metadata nor the disk's
/// cache.
public struct DirectFileWriter: ~Copyable {
    /// The size in bytes of one write.
    public static let blockSize = 2 << 20
    /// The alignment in bytes that direct I/O requires of the buffer's address.
    private static let alignment = 4_096

    private let file: any File
    private let buffer = ByteStorage(capacity: blockSize + alignment)
    /// The aligned position in `buffer` at which a block starts.
    private let start: Int
    private var bufferedCount = 0
    private var fileSize: Int64 = 0
    private var isDirect: Bool

    /// - Parameter file: An empty file that nothing else reads or writes until `finish()` has returned.
    public init(_ file: any File) {
        self.file = file
        // SAFETY: The address is only used as a number.
        let address = unsafe Int(bitPattern: buffer.unsafeMutableBytes.baseAddress)
        start = -address & (Self.alignment - 1)
        isDirect = (file as? LinuxFile)?.setDirectIO(true) ?? false
    }

    /// Appends bytes to the file. They may stay in this writer's buffer until `finish()`.
    public mutating func append(_ bytes: SharedBytes) throws(FileError) {
        var rest = bytes
        while !rest.isEmpty {
            let count = min(rest.count, Self.blockSize - bufferedCount)
            let position = start + bufferedCount
            // SAFETY: The range is within the buffer, and no earlier write still refers to the buffer.
            let target = unsafe UnsafeMutableRawBufferPointer(
                rebasing: buffer.unsafeMutableBytes[position..<position + count])
            unsafe rest[0..<count].withUnsafeBytes { unsafe target.copyMemory(from: $0) }
            (rest, bufferedCount) = (rest.suffix(from: count), bufferedCount + count)
            if bufferedCount == Self.blockSize { try writeBuffer() }
        }
    }

    /// Writes the buffered bytes.
    public mutating func finish() throws(FileError) {
        usePageCache()
        try writeBuffer()
    }

    private mutating func usePageCache() {
        if isDirect { _ = (file as? LinuxFile)?.setDirectIO(false) }
        isDirect = false
    }

    private mutating func writeBuffer() throws(FileError) {
        do {
            try file.write([SharedBytes(buffer, start..<start + bufferedCount)], at: fileSize)
        } catch {
            // The device may need a larger alignment. Any other error occurs again in the second attempt.
            guard isDirect else { throw error }
            return try finish()
        }
        (fileSize, bufferedCount) = (fileSize + Int64(bufferedCount), 0)
    }
}

public import Bytes
public import Ports

/// A reference that keeps a file's descriptor open, even if the file is closed or deleted in the meantime. A connection
/// holds one for each file region that it has not yet sent.
public final class OpenFileReference: Sendable {
    private let file: LinuxFile

    /// Takes ownership of a reference that the caller has already counted.
    init(_ file: LinuxFile) { self.file = file }

    deinit { file.endUse() }

    public var path: String { file.path }
    /// The ID of the device that stores the file, used to attribute blocking reads to a disk.
    public var device: UInt64 { file.device }

    /// Returns true if the byte range can be read without blocking on disk I/O. See `File.isResident`.
    public func isResident(at offset: Int64, count: Int) -> Bool {
        file.isResidentInUse(at: offset, count: count)
    }

    /// Records that the byte range has been verified since it was read from disk.
    public func markVerified(_ range: Range<Int64>) { file.markVerified(range) }

    /// Reads up to `count` bytes at `offset`. May block on disk I/O.
    public func read(at offset: Int64, count: Int) throws(FileError) -> SharedBytes {
        try file.readInUse(at: offset, count: count)
    }

    /// Sends up to `count` bytes from `offset` to a socket without blocking. Returns the number of bytes sent, or 0 if
    /// the file ends before `offset`.
    public func send(
        to socket: Int32, at offset: Int64, count: Int, through pipe: inout SplicePipe
    ) throws(Errno) -> Int {
        try file.sendInUse(to: socket, at: offset, count: count, through: &pipe)
    }
}

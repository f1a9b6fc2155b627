internal import CPlatform

/// A pipe for zero-copy transfers from files to sockets. It works like `sendfile` but moves up to 1 MiB at a time. The
/// kernel's internal pipe for `sendfile` holds only 64 KiB, and each refill adds overhead.
///
/// Each pipe belongs to one event loop and is empty between calls.
public struct SplicePipe: ~Copyable {
    private static let size: Int32 = 1 << 20
    /// The transfer size in bytes above which the pipe is used. Smaller transfers fit the kernel's internal pipe and
    /// use `sendfile` directly.
    private static let worthwhileMin = 64 << 10

    private var readEnd: OwnedDescriptor?
    private var writeEnd: OwnedDescriptor?

    public init() {}

    /// Sends up to `count` bytes of `file` from `offset` without blocking. Returns the number of bytes sent, or 0 if
    /// the file ends before `offset`.
    mutating func send(
        _ file: Int32, at offset: Int64, count: Int, to socket: Int32
    ) throws(Errno) -> Int {
        if count > Self.worthwhileMin, writeEnd == nil { open() }
        guard count > Self.worthwhileMin, let readEnd = readEnd?.raw, let writeEnd = writeEnd?.raw
        else {
            return try Errno.check(martlet_send_file(socket, file, offset, count))
        }
        var left: Int64 = 0
        let result = unsafe martlet_send_pages(
            socket, file, offset, count, readEnd, writeEnd, &left)
        if left > 0 { close() }
        return try Errno.check(result)
    }

    /// Opens the pipe. If that fails because of the descriptor limit or the per-user pipe limit, `send` falls back to
    /// `sendfile`.
    private mutating func open() {
        var (readEnd, writeEnd): (Int32, Int32) = (-1, -1)
        guard unsafe martlet_open_pipe(&readEnd, &writeEnd, Self.size) == 0 else { return }
        self.readEnd = OwnedDescriptor(adopting: readEnd)
        self.writeEnd = OwnedDescriptor(adopting: writeEnd)
    }

    /// Closes the pipe to discard bytes that the socket did not accept, so that they do not precede the next transfer.
    private mutating func close() {
        readEnd = nil
        writeEnd = nil
    }
}

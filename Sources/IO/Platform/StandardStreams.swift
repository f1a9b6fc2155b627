public import Bytes
internal import Glibc

/// Blocking access to standard input and output, for programs used in a shell pipeline.
public enum StandardStreams {
    /// Blocks until input is available and returns up to `limit` bytes. The result is empty at end of input.
    public static func read(atMost limit: Int) throws(Errno) -> SharedBytes {
        try read(STDIN_FILENO, atMost: limit)
    }

    /// Reads up to `limit` bytes from any open descriptor, blocking until input is available.
    static func read(_ descriptor: Int32, atMost limit: Int) throws(Errno) -> SharedBytes {
        let block = ByteStorage(capacity: limit)
        while true {
            // SAFETY: the buffer is not shared yet.
            let count = unsafe Glibc.read(descriptor, block.unsafeMutableBytes.baseAddress, limit)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw Errno(errno) }
            return SharedBytes(block, 0..<count)
        }
    }

    /// Writes all bytes to standard output, blocking if necessary.
    public static func write(_ bytes: SharedBytes) throws(Errno) {
        try unsafe bytes.withUnsafeBytes { unsafe writeAll($0) }.get()
    }

    /// Writes all bytes of an array to standard output, without copying them first.
    public static func write(array bytes: [UInt8]) throws(Errno) {
        try unsafe bytes.withUnsafeBytes { unsafe writeAll($0) }.get()
    }

    private static func writeAll(_ bytes: UnsafeRawBufferPointer) -> Result<Void, Errno> {
        var written = 0
        while written < bytes.count {
            let rest = unsafe UnsafeRawBufferPointer(rebasing: bytes[written...])
            // SAFETY: the kernel reads only the bytes of `rest`.
            let count = unsafe Glibc.write(STDOUT_FILENO, rest.baseAddress, rest.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return .failure(Errno(errno)) }
            written += count
        }
        return .success(())
    }

    /// Blocks until the reader of standard output closes its end.
    public static func waitForOutputToClose() {
        var output = pollfd(fd: STDOUT_FILENO, events: 0, revents: 0)
        while unsafe poll(&output, 1, -1) < 0, errno == EINTR {}
    }

    /// Whether a read from standard input would return without waiting for a writer.
    public static var hasInput: Bool {
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        return unsafe poll(&input, 1, 0) > 0
    }

    /// Whether standard input is a terminal.
    public static var isInputTerminal: Bool { isatty(STDIN_FILENO) == 1 }
    /// True if standard input is a terminal and this process is in its foreground process group. The kernel
    /// suspends a background process that reads from the terminal or changes its mode.
    public static var isForeground: Bool { tcgetpgrp(STDIN_FILENO) == getpgrp() }
    /// Whether standard output is a terminal.
    public static var isOutputTerminal: Bool { isatty(STDOUT_FILENO) == 1 }
    /// Whether standard error is a terminal.
    public static var isErrorTerminal: Bool { isatty(STDERR_FILENO) == 1 }
}

public import Bytes
internal import Glibc

/// Standard input and output, for programs that are part of a pipe.
public enum StandardStreams {
    /// Waits for input: up to `limit` bytes, none at its end.
    public static func read(atMost limit: Int) throws(Errno) -> SharedBytes {
        try read(STDIN_FILENO, atMost: limit)
    }

    /// The same of any open descriptor.
    static func read(_ descriptor: Int32, atMost limit: Int) throws(Errno) -> SharedBytes {
        let block = ByteStorage(capacity: limit)
        while true {
            // SAFETY: nobody else sees the block yet.
            let count = unsafe Glibc.read(descriptor, block.unsafeMutableBytes.baseAddress, limit)
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw Errno(errno) }
            return SharedBytes(block, 0..<count)
        }
    }

    /// Writes everything, waiting for the reader if need be.
    public static func write(_ bytes: SharedBytes) throws(Errno) {
        var written = 0
        while written < bytes.count {
            let rest = bytes.suffix(from: written)
            // SAFETY: the kernel reads the bytes while they are lent.
            let count = unsafe rest.withUnsafeBytes { part in
                unsafe Glibc.write(STDOUT_FILENO, part.baseAddress, part.count)
            }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw Errno(errno) }
            written += count
        }
    }

    /// Waits until nobody reads the output any more.
    public static func waitForOutputToClose() {
        var output = pollfd(fd: STDOUT_FILENO, events: 0, revents: 0)
        while unsafe poll(&output, 1, -1) < 0, errno == EINTR {}
    }

    /// Whether somebody types the input.
    public static var isInputTerminal: Bool { isatty(STDIN_FILENO) == 1 }
    /// True if standard input is a terminal and this process is in its foreground process group. The kernel
    /// suspends a background process that reads from the terminal or changes its mode.
    public static var isForeground: Bool { tcgetpgrp(STDIN_FILENO) == getpgrp() }
    /// Whether somebody sees the output at once.
    public static var isOutputTerminal: Bool { isatty(STDOUT_FILENO) == 1 }
    /// Whether somebody sees errors at once.
    public static var isErrorTerminal: Bool { isatty(STDERR_FILENO) == 1 }
}

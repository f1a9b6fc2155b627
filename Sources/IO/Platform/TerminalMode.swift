internal import Glibc

/// A handle that puts standard input's terminal in raw mode (unbuffered, no echo) until `restore` is called.
public struct TerminalMode: ~Copyable {
    private let before: termios

    /// Switches the terminal to raw mode. Throws if standard input is not a terminal.
    public init() throws(Errno) {
        let found = try Self.current()
        var mode = found
        mode.c_lflag &= ~tcflag_t(ICANON | ECHO | ISIG | IEXTEN)
        mode.c_iflag &= ~tcflag_t(ICRNL | IXON)
        // SAFETY: the kernel reads a local variable that outlives the call.
        _ = try Errno.check(unsafe tcsetattr(STDIN_FILENO, TCSADRAIN, &mode))
        before = found
    }

    private static func current() throws(Errno) -> termios {
        var mode = termios()
        // SAFETY: the kernel writes to a local variable that outlives the call.
        _ = try Errno.check(unsafe tcgetattr(STDIN_FILENO, &mode))
        return mode
    }

    /// Restores the previous terminal settings. A failure means that the terminal is closed, and is ignored.
    public borrowing func restore() {
        var mode = before
        // SAFETY: the kernel reads a local variable that outlives the call.
        _ = unsafe tcsetattr(STDIN_FILENO, TCSADRAIN, &mode)
    }
}

internal import CPlatform
internal import Glibc

/// A signal that a program can handle.
public enum Signal: CaseIterable, Sendable {
    /// SIGTERM: a request for a graceful shutdown.
    case terminate
    /// SIGINT: Ctrl-C.
    case interrupt
    /// SIGHUP: the terminal was closed. It is not delivered if it was ignored at startup, as under `nohup`.
    case hangUp

    var number: Int32 {
        switch self {
        case .terminate: SIGTERM
        case .interrupt: SIGINT
        case .hangUp: SIGHUP
        }
    }
}

/// Signal handling with a self-pipe. The signal handler only writes the signal number to a pipe, and a dedicated thread
/// reads it. Child programs do not inherit the handlers.
public enum Signals {
    /// Ignores SIGPIPE, so that writing to a disconnected peer returns an error instead of terminating the process.
    /// The server and the tools call this method first. A library must not call it.
    public static func ignoreBrokenPipes() { martlet_ignore_broken_pipes() }

    /// Blocks SIGPIPE on the calling thread only. The kernel sends this signal to the thread that wrote, so the effect
    /// is that of `ignoreBrokenPipes` without a change to the rest of the process.
    public static func blockBrokenPipesOnCurrentThread() {
        var signals = sigset_t()
        // SAFETY: The three functions access `signals` only during the call.
        unsafe sigemptyset(&signals)
        unsafe sigaddset(&signals, SIGPIPE)
        unsafe pthread_sigmask(SIG_BLOCK, &signals, nil)
    }

    /// Calls `handler` on a dedicated thread for each signal received until the process exits. Call this method only
    /// once.
    public static func watch(
        _ signals: [Signal], _ handler: @escaping @Sendable (Signal) -> Void
    ) throws(Errno) {
        let numbers = signals.map(\.number)
        try Errno.check(unsafe martlet_watch_signals(numbers, Int32(numbers.count)))
        try SystemThread(name: "signals") {
            while true {
                let number = martlet_next_signal()
                precondition(number > 0, "reading from the signal pipe failed")
                if let signal = signals.first(where: { $0.number == number }) { handler(signal) }
            }
        }.detach()
    }
}

internal import Platform
internal import Synchronization

/// The process-wide handler for SIGINT (Ctrl-C), SIGTERM and SIGHUP, which lets a tool shut down gracefully.
package enum InterruptHandler {
    private struct State {
        var count = 0
        var action: (@Sendable () -> Void)?
    }
    private static let state = Mutex(State())

    /// Installs the signal handling. Call this method on the main thread, before other threads start.
    package static func install() {
        do {
            try Signals.watch([.interrupt, .terminate, .hangUp]) { handleSignal($0) }
        } catch {
            // The default signal action remains in effect, so a signal terminates the process immediately.
            HostProcess.writeError("Signal handlers could not be installed: \(error.reason)\n")
        }
    }

    private static func handleSignal(_ signal: Signal) {
        let action = state.withLock { state -> (@Sendable () -> Void)? in
            // The shell and the kernel both send SIGHUP when the terminal closes. The duplicate must not force an exit.
            if signal == .hangUp, state.count > 0 { return nil }
            state.count += 1
            return state.action
        }
        action?()
    }

    /// True if the process has received a signal.
    package static var isInterrupted: Bool { state.withLock { $0.count > 0 } }

    /// The number of signals received. Tools treat a second Ctrl-C as a request to exit immediately.
    package static var count: Int { state.withLock { $0.count } }

    /// Runs `action` on every later signal. Also runs it immediately if a signal has already arrived.
    package static func onSignal(_ action: @escaping @Sendable () -> Void) {
        let isLate = state.withLock { state in
            state.action = action
            return state.count > 0
        }
        if isLate { action() }
    }

    /// Makes a signal end the process, for a subcommand that has nothing to clean up.
    package static func exitOnSignal() { onSignal { HostProcess.exit(ExitCode.interrupted) } }

    /// Runs `action` when the reader of standard output closes it, as `| head` does. Otherwise an idle tool would
    /// notice only on its next write.
    package static func whenOutputCloses(_ action: @escaping @Sendable () -> Void) {
        do {
            _ = try SystemThread(name: "output") {
                StandardStreams.waitForOutputToClose()
                action()
            }
        } catch {
            // If the thread cannot start, the next write detects the closed output.
        }
    }
}

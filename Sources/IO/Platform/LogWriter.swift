internal import CPlatform

/// A bounded queue of log lines and the thread that writes them, so that logging never blocks an event loop.
///
/// When the output does not keep up, the queue drops its oldest lines, because the newest ones explain an exit. The
/// writer reports the number of dropped lines at the position of the gap.
public final class LogWriter: Sendable {
    /// The default limit on the total size of queued log lines, in bytes.
    public static let queuedBytesMax = 1 << 20
    /// How long an exiting or crashing process waits for its queued log lines to be written.
    private static let flushTimeoutMilliseconds: Int32 = 2_000

    private struct State {
        var lines: ArraySlice<String> = []
        var byteCount = 0
        /// The number of log lines dropped since the writer thread last dequeued a line.
        var droppedCount = 0
    }

    private let queue = ConditionMonitor(State())
    private let bytesMax: Int
    private let lineDropped: @Sendable () -> Void

    /// Starts the writer thread, which runs until the process ends.
    ///
    /// - Parameters:
    ///   - bytesMax: The limit for queued bytes. The newest line is always kept, whatever its length.
    ///   - output: Writes one line, including its line feed. It may block.
    ///   - lineDropped: Called for each dropped line. Calls never overlap, and must not log.
    ///   - gapLine: Returns the line that reports a number of dropped lines.
    /// - Throws: The error of `pthread_create`.
    public init(
        bytesMax: Int = queuedBytesMax,
        output: @escaping @Sendable (String) -> Void = { HostProcess.writeError($0) },
        lineDropped: @escaping @Sendable () -> Void,
        gapLine: @escaping @Sendable (_ droppedCount: Int) -> String
    ) throws(Errno) {
        self.bytesMax = bytesMax
        self.lineDropped = lineDropped
        try SystemThread(name: "log-writer") { [queue] in
            while true {
                let (line, droppedCount) = queue.wait { state -> (String, Int)? in
                    guard let line = state.lines.popFirst() else { return nil }
                    state.byteCount -= line.utf8.count
                    defer { state.droppedCount = 0 }
                    return (line, state.droppedCount)
                }
                if droppedCount > 0 { output(gapLine(droppedCount) + "\n") }
                output(line + "\n")
                martlet_add_pending_log_lines(-1)
            }
        }.detach()
    }

    /// Queues a line, given without its line feed. Callable from any thread; never waits for the output.
    public func write(_ line: String) {
        queue.changeAndWakeOne { state in
            martlet_add_pending_log_lines(1)
            state.byteCount += line.utf8.count
            while state.byteCount > bytesMax, let oldest = state.lines.popFirst() {
                state.byteCount -= oldest.utf8.count
                state.droppedCount += 1
                martlet_add_pending_log_lines(-1)
                lineDropped()
            }
            state.lines.append(line)
        }
    }

    /// Waits until the queued lines of this process are written, but for at most two seconds, so that a full pipe
    /// cannot prevent an exit.
    public static func flush() { _ = martlet_await_log_lines(flushTimeoutMilliseconds) }

    /// Makes a trap or a crash flush the queued lines before the process ends. Call once.
    public static func flushOnCrash() { martlet_await_log_lines_on_crash(flushTimeoutMilliseconds) }
}

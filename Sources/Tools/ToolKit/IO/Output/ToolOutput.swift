internal import Bytes
internal import Platform
internal import Synchronization

/// The output streams of a tool. Standard output is buffered, and standard error is unbuffered.
public final class ToolOutput: Sendable {
    private let pending = Mutex<[UInt8]>([])
    private let sink: @Sendable ([UInt8]) throws(Errno) -> Void
    private let errorSink: @Sendable (String) -> Void
    private let isImmediate: Bool

    /// The buffer size in bytes at which standard output is flushed.
    private static let flushThreshold = 64 << 10

    /// Returns an output that writes to the standard output and standard error of this process.
    public static func standard() -> ToolOutput {
        ToolOutput(
            isImmediate: StandardStreams.isOutputTerminal,
            sink: { bytes throws(Errno) in try StandardStreams.write(SharedBytes(bytes)) },
            errorSink: { HostProcess.writeError($0) })
    }

    /// Creates an output that writes standard output to `sink` and standard error to `errorSink`.
    ///
    /// - Parameter isImmediate: If true, standard output is flushed after every write.
    init(
        isImmediate: Bool, sink: @escaping @Sendable ([UInt8]) throws(Errno) -> Void,
        errorSink: @escaping @Sendable (String) -> Void
    ) {
        self.isImmediate = isImmediate
        self.sink = sink
        self.errorSink = errorSink
    }

    /// Writes a line to standard output.
    package func line(_ text: String = "") { write(Array(text.utf8) + [UInt8(ascii: "\n")]) }

    /// Writes text to standard output without a newline.
    package func text(_ text: String) { write(Array(text.utf8)) }

    /// Writes bytes to standard output.
    package func write(_ bytes: [UInt8]) {
        let isFull = pending.withLock { pending in
            pending += bytes
            return pending.count >= Self.flushThreshold
        }
        if isFull || isImmediate { flush() }
    }

    /// Writes a line to standard error.
    package func error(_ text: String) { errorText(text + "\n") }

    /// Flushes standard output, then writes text to standard error without a newline.
    func errorText(_ text: String) {
        flush()
        errorSink(text)
    }

    /// Writes lines to standard error from a background task. This method does not flush standard output,
    /// because two concurrent flushes could reorder the tool's output.
    package func diagnostic(_ lines: [String]) {
        if !lines.isEmpty { errorSink(lines.map { $0 + "\n" }.joined()) }
    }

    /// Writes lines to standard output immediately. If the reader has closed standard output, the lines go to
    /// standard error and the process continues, so that a supervisor does not abandon its child processes.
    package func progress(_ lines: [String]) {
        guard !lines.isEmpty else { return }
        do { try sink(Array(lines.map { $0 + "\n" }.joined().utf8)) } catch { diagnostic(lines) }
    }

    /// Flushes standard output. If the write fails because the reader has closed it, the process exits with 141.
    package func flush() {
        let bytes = pending.withLock { pending in
            defer { pending.removeAll(keepingCapacity: true) }
            return pending
        }
        guard !bytes.isEmpty else { return }
        do { try sink(bytes) } catch { HostProcess.exit(ExitCode.outputClosed) }
    }
}

/// The exit codes of the tools.
package enum ExitCode {
    package static let success: Int32 = 0
    package static let failure: Int32 = 1
    /// The status that a shell reports for a process killed by SIGPIPE.
    package static let outputClosed: Int32 = 141
    /// The status that a shell reports for a process killed by SIGINT.
    package static let interrupted: Int32 = 130
}

internal import Model
internal import Platform
internal import Synchronization

/// The output streams of a tool. Standard output is buffered, and standard error is unbuffered.
///
/// Text can contain names that clients have chosen, so this class escapes its control characters on standard error, and
/// on standard output if that stream is a terminal. A script that reads standard output receives the exact names.
public final class ToolOutput: Sendable {
    private let pending = Mutex<[UInt8]>([])
    private let sink: @Sendable ([UInt8]) throws(Errno) -> Void
    private let errorSink: @Sendable (String) -> Void
    private let isTerminal: Bool

    /// The buffer size in bytes at which standard output is flushed.
    private static let flushThreshold = 64 << 10

    /// Returns an output that writes to the standard output and standard error of this process.
    public static func standard() -> ToolOutput {
        ToolOutput(
            isTerminal: StandardStreams.isOutputTerminal,
            sink: { bytes throws(Errno) in try StandardStreams.write(array: bytes) },
            errorSink: { HostProcess.writeError($0) })
    }

    /// Creates an output that writes standard output to `sink` and standard error to `errorSink`.
    ///
    /// - Parameter isTerminal: True if `sink` writes to a terminal. Standard output is then flushed after every write.
    init(
        isTerminal: Bool, sink: @escaping @Sendable ([UInt8]) throws(Errno) -> Void,
        errorSink: @escaping @Sendable (String) -> Void
    ) {
        self.isTerminal = isTerminal
        self.sink = sink
        self.errorSink = errorSink
    }

    /// Writes a line to standard output.
    package func line(_ text: String = "") { self.text(text + "\n") }

    /// Writes a line that contains a name and no layout, so that a terminal also shows a newline or a tab as text.
    package func singleLine(_ text: String) { line(isTerminal ? text.escapingControls() : text) }

    /// Writes text to standard output without a newline.
    package func text(_ text: String) { write(bytes(of: text)) }

    private func bytes(of text: String) -> [UInt8] {
        Array((isTerminal ? text.escapingControls(keepsLayout: true) : text).utf8)
    }

    /// Writes bytes to standard output unchanged, such as the data of a record.
    package func write(_ bytes: [UInt8]) {
        guard bytes.count < Self.flushThreshold else {
            flush()
            return send(bytes)
        }
        let isFull = pending.withLock { pending in
            pending += bytes
            return pending.count >= Self.flushThreshold
        }
        if isFull || isTerminal { flush() }
    }

    /// Writes a line to standard error.
    package func error(_ text: String) {
        errorText(text.escapingControls(keepsLayout: true) + "\n")
    }

    /// Flushes standard output, then writes text to standard error unchanged and without a newline.
    func errorText(_ text: String) {
        flush()
        errorSink(text)
    }

    /// Writes lines to standard error from a background task. This method does not flush standard output,
    /// because two concurrent flushes could reorder the tool's output.
    package func diagnostic(_ lines: [String]) {
        guard !lines.isEmpty else { return }
        errorSink(lines.map { $0.escapingControls(keepsLayout: true) + "\n" }.joined())
    }

    /// Writes lines to standard output immediately. If the reader has closed standard output, the lines go to
    /// standard error and the process continues, so that a supervisor does not abandon its child processes.
    package func progress(_ lines: [String]) {
        guard !lines.isEmpty else { return }
        do { try sink(bytes(of: lines.map { $0 + "\n" }.joined())) } catch { diagnostic(lines) }
    }

    /// Flushes standard output. If the write fails because the reader has closed it, the process exits with 141.
    package func flush() {
        let bytes = pending.withLock { pending in
            defer { pending.removeAll(keepingCapacity: true) }
            return pending
        }
        if !bytes.isEmpty { send(bytes) }
    }

    private func send(_ bytes: [UInt8]) {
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

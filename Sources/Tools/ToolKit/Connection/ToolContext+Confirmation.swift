internal import Bytes
internal import Platform

extension ToolContext {
    /// Prompts the user to type `yes`, for a tool that was started without `--yes`. Throws for any other input, and if
    /// standard input is not a terminal.
    ///
    /// - Parameter action: The phrase that completes "Type yes to …".
    package func confirm(_ action: String) throws(ToolFailure) {
        guard StandardStreams.isInputTerminal else {
            throw .failed("Nothing was changed. Add --yes to \(action).")
        }
        output.text("Type yes to \(action): ")
        output.flush()
        let answer: SharedBytes
        do { answer = try StandardStreams.read(atMost: 64) } catch {
            throw .failed("standard input: \(error.reason)")
        }
        guard answer.utf8 == "yes\n" else { throw .failed("Nothing was changed.") }
    }
}

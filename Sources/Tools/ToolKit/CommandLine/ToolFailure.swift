package import ClientRuntime
package import ClientSetup
package import Settings

/// An error that makes a tool exit with a non-zero exit code.
package enum ToolFailure: Error, Sendable {
    /// The command line is invalid. The reason and a pointer to the tool's help go to stderr.
    case usage(String)
    /// The operation failed. The one-sentence message goes to stderr.
    case failed(String)
    /// The tool has already reported the failure and only needs to exit with this code.
    case exit(Int32)

    package init(_ error: ClientError) { self = .failed(error.description) }
    package init(_ error: ClientSetupError) { self = .failed(error.description) }
    package init(_ error: ConfigError) { self = .failed(error.description) }
}

/// Runs `body` and converts a `ClientError` into a `ToolFailure` whose message starts with `prefix`.
package func mapClientError<R>(
    _ prefix: String = "", _ body: () async throws(ClientError) -> R
) async throws(ToolFailure) -> R {
    do { return try await body() } catch { throw .failed(prefix + error.description) }
}

/// Returns the result of a single client call. Converts a `ClientError` into a `ToolFailure` whose message starts with
/// `errorPrefix`. Use `mapClientError` for a block of several statements.
package func requireSuccess<R>(
    _ call: @autoclosure () async throws(ClientError) -> R, errorPrefix: String = ""
) async throws(ToolFailure) -> R {
    try await mapClientError(errorPrefix, call)
}

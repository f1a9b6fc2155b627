/// A failure of a plug-in or of the worker. The error's text appears in the task's status and in the log, so the text
/// must not contain a password.
public struct ConnectError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The category of a failure, which determines how the worker handles it.
    public enum Kind: Hashable, Sendable {
        /// The configuration is invalid. A restart does not help.
        case config
        /// One record cannot be processed. `errors.tolerance=all` skips records that fail in a converter or transform.
        case data
        /// The same call may succeed later, for example after a database has restarted.
        case retriable
        /// The task cannot continue. The worker may restart the task with backoff.
        case failed
        /// The task cannot continue until an operator acts, for example because continuing would lose records.
        case fatal
        /// The call ended early because the worker is stopping the task. The worker does not report this as a failure.
        case interrupted
    }

    /// The category of the failure.
    public var kind: Kind
    /// The description of what happened and why, written as complete sentences.
    public var message: String
    /// The action that the operator should take, written as a complete sentence.
    public var remedy: String?

    /// Creates an error from its category, its description and an optional remedy.
    public init(_ kind: Kind, _ message: String, remedy: String? = nil) {
        self.kind = kind
        self.message = message
        self.remedy = remedy
    }

    /// The error that a blocking call throws after an interruption.
    public static let interrupted = ConnectError(.interrupted, "The task is stopping.")

    /// True if the same call may succeed later.
    public var isRetriable: Bool { kind == .retriable }

    public var description: String { remedy.map { "\(message) \($0)" } ?? message }

    /// The corresponding exception of Kafka Connect, for traces and the headers of dead-letter records.
    public var javaClassName: String {
        switch kind {
        case .config: "org.apache.kafka.common.config.ConfigException"
        case .data: "org.apache.kafka.connect.errors.DataException"
        case .retriable: "org.apache.kafka.connect.errors.RetriableException"
        case .failed, .fatal, .interrupted: "org.apache.kafka.connect.errors.ConnectException"
        }
    }
}

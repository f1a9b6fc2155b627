public import ConnectAPI
internal import Model

/// A connector's rules for records that a converter or a transform cannot process (KIP-298).
public struct RecordErrorPolicy: Hashable, Sendable {
    public enum Decision: Hashable, Sendable {
        case retry(after: Duration)
        /// The record is reported and skipped.
        case skip
        /// The task fails.
        case fail
    }

    private static let firstBackoff = Duration.milliseconds(300)

    private let toleratesAll: Bool
    private let retryTimeout: Duration?
    private let backoffMax: Duration

    /// - Parameter retryTimeout: How long a retriable error is retried, or nil for no limit.
    public init(toleratesAll: Bool, retryTimeout: Duration?, backoffMax: Duration) {
        (self.toleratesAll, self.retryTimeout, self.backoffMax) = (
            toleratesAll, retryTimeout, backoffMax
        )
    }

    /// Decides whether to retry, skip or fail. `retries` and `elapsed` count from the operation's first failure.
    public func decide(_ error: ConnectError, retries: Int, elapsed: Duration) -> Decision {
        let remaining = retryTimeout.map { $0 - elapsed } ?? backoffMax
        if error.isRetriable, retryTimeout == nil || remaining > .zero {
            return .retry(
                after: min(Self.firstBackoff.doubled(retries, upTo: backoffMax), remaining))
        }
        return tolerates(error) ? .skip : .fail
    }

    /// Returns whether a record with this error is skipped. A retriable error, such as the outage of a schema registry,
    /// is never tolerated, because it would affect every record.
    public func tolerates(_ error: ConnectError) -> Bool {
        switch error.kind {
        case .data, .config, .failed: toleratesAll
        case .retriable, .fatal, .interrupted: false
        }
    }
}

package import Model

/// One failure that a node has recorded: a failed connection, a failed request or a failed run of a background task
/// (decision 0518).
package struct Failure: Hashable, Sendable {
    /// The kind of component that has failed.
    package enum Scope: String, Sendable {
        case listener, api
        /// A write to a partition has failed.
        case partition
        /// A background task has failed.
        case task
        /// The node could not apply its dynamic configs. The failure is reported until the node next tries to apply the
        /// configs.
        case configuration
    }

    /// The party that has probably caused a failure.
    package enum Origin: String, Sendable {
        case node
        /// Either the node or the client may be at fault. For example, a TLS handshake fails if the node has the wrong
        /// certificate, and also if the client has the wrong truststore.
        case unknown
        /// The client is probably at fault, for example because of a wrong password. If all clients fail in this way,
        /// the cause may instead be a changed setting of the node.
        case client
    }

    package let scope: Scope
    /// The name of the listener, the API or the partition that has failed. For a background task, the value is the name
    /// of the log event that reports the failure.
    package let name: String
    package let origin: Origin
    package let cause: String
    /// The remedy that the node has logged with the failure.
    package var remedy: String?
    /// The client's host, if it is known.
    package var host: String?
    /// The name of the listener on which the failure occurred. If other clients still use this listener successfully,
    /// the failure affects only some clients.
    package var listener: String?
    /// For a failed write, the log end offset of the partition. If this offset changes between two failures, other
    /// writes to the partition have succeeded in between.
    package var logEnd: Offset?
    /// True if this kind of failure can mean an outage for producers or consumers. The value is false if an
    /// administrative request has failed. It is also false if one request has stalled, because that does not show that
    /// other requests are affected.
    package var affectsApplications = true

    package init(_ scope: Scope, _ name: String, origin: Origin, cause: String) {
        (self.scope, self.name, self.origin, self.cause) = (scope, name, origin, cause)
    }
}

extension ErrorCode {
    /// The errors that are steps of a protocol rather than failures. A busy cluster returns them all the time.
    package static let protocolSteps: Set<ErrorCode> = [
        .rebalanceInProgress, .memberIdRequired, .concurrentTransactions, .electionNotNeeded,
        .topicAlreadyExists, .offsetMovedToTieredStorage, .throttlingQuotaExceeded,
    ]

    /// Errors that do not count as failures. Each error means either that the client is waiting for a topic or a
    /// transaction, or that a partition is unavailable. Other health checks report unavailable partitions.
    private static let waitErrors: Set<ErrorCode> = [
        .unknownTopicOrPartition, .unknownTopicId, .unstableOffsetCommit, .leaderNotAvailable,
        .replicaNotAvailable,
    ]

    /// The party that has probably caused this error, or nil if the error does not count as a failure. A non-retriable
    /// error means that the request itself is unacceptable, so such an error is attributed to the client.
    package var failureOrigin: Failure.Origin? {
        if Self.protocolSteps.contains(self) || Self.waitErrors.contains(self) { return nil }
        return retryPolicy == .fail && self != .unknownServerError ? .client : .unknown
    }
}

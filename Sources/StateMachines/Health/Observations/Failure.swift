package import Model

/// One failure in a node's stream of failures: a connection, a request or a run of a background task (decision 0518).
package struct Failure: Hashable, Sendable {
    /// The kind of component that has failed.
    package enum Scope: String, Sendable {
        case listener, api
        /// The writes to a partition.
        case partition
        /// A background task.
        case task
        /// The application of the dynamic configs. The failure lasts until the node applies the configs again.
        case configuration
    }

    /// The party that has probably caused a failure.
    package enum Origin: String, Sendable {
        case node
        /// Either party. For example, a client rejects a certificate if the node has the wrong certificate, and also
        /// if the client has the wrong truststore.
        case unknown
        /// The client, as with a wrong password. A changed setting of the node causes the same failure for all clients.
        case client
    }

    package let scope: Scope
    /// The name of the listener, the API or the partition, or the name of the task's log event.
    package let name: String
    package let origin: Origin
    package let cause: String
    /// The remedy that the node has logged with the failure.
    package var remedy: String?
    /// The client's host, if it is known.
    package var host: String?
    /// The listener on which working clients show that this failure does not affect every client.
    package var listener: String?
    /// The log end offset of the partition. A change of this offset shows that other writes succeed.
    package var logEnd: Offset?
    /// False for an administrative request, without which producers and consumers keep working.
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

    /// The errors with which a client waits for a topic or for a transaction, and the errors that only repeat the state
    /// of a partition, which the model examines itself.
    private static let waitErrors: Set<ErrorCode> = [
        .unknownTopicOrPartition, .unknownTopicId, .unstableOffsetCommit, .leaderNotAvailable,
        .replicaNotAvailable,
    ]

    /// The probable origin of this error, or nil if the error is not a failure. The protocol forbids a retry if the
    /// request itself is unacceptable, so such an error counts as the client's mistake.
    package var failureOrigin: Failure.Origin? {
        if Self.protocolSteps.contains(self) || Self.waitErrors.contains(self) { return nil }
        return retryPolicy == .fail && self != .unknownServerError ? .client : .unknown
    }
}

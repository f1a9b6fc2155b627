package import ClientRuntime
internal import Model
internal import StreamsCore

/// A failure after which a thread restarts its tasks from their last commit. Kafka's equivalents are
/// `TaskMigratedException` and `TaskCorruptedException`.
struct RecoverableError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

extension ClientError {
    /// The original error, with any `transactionAbortable` or `transactionFatal` wrappers removed.
    var rootCause: ClientError {
        switch self {
        case .transactionAbortable(let cause), .transactionFatal(let cause): cause.rootCause
        default: self
        }
    }

    /// True if the thread can recover with a new producer, as it can after a timeout, fencing or an aborted
    /// transaction.
    package var isRecoverable: Bool {
        guard case .rejected(let code, _) = rootCause else {
            return rootCause.isTransient || rootCause == .transactionAborted
        }
        return rootCause.isTransient || Self.fencingCodes.contains(code)
    }

    private static let fencingCodes: Set<ErrorCode> = [
        .producerFenced, .invalidProducerEpoch, .invalidProducerIdMapping, .invalidTxnState,
        .transactionAbortable, .unknownProducerId, .outOfOrderSequenceNumber, .unknownMemberId,
        .illegalGeneration, .staleMemberEpoch, .fencedMemberEpoch, .rebalanceInProgress,
        .groupIdNotFound,
    ]

    /// Converts this client error into the error that a thread throws. `action` names what failed, such as "commit".
    func threadError(failingTo action: String) -> any Error {
        let text = "Failed to \(action): \(rootCause)"
        return isRecoverable ? RecoverableError(text) : ApplicationError(.broker, text)
    }
}

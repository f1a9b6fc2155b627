public import Model

/// The reason why a batch or a transaction marker fails validation against the producer state.
public enum ProducerStateError: Error, Hashable, Sendable {
    /// The batch's first sequence number does not follow the last one. `last` is -1 if the epoch has no batch yet.
    case outOfOrderSequence(last: Int32, received: Int32)
    /// The producer was fenced by a newer epoch of the same producer id.
    case fencedEpoch(current: Int16, received: Int16)
    /// The producer sent a non-transactional batch while it has an open transaction.
    case transactionOpen(since: Offset)
    /// The marker has a lower coordinator epoch than the previous marker.
    case fencedCoordinator(current: Int32, received: Int32)

    /// The error code for the response.
    public var errorCode: ErrorCode {
        switch self {
        case .outOfOrderSequence: .outOfOrderSequenceNumber
        case .fencedEpoch: .invalidProducerEpoch
        case .transactionOpen: .invalidTxnState
        case .fencedCoordinator: .transactionCoordinatorFenced
        }
    }
}

extension ProducerStateError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .outOfOrderSequence(let last, let received):
            "out of order sequence number \(received); the last one was \(last)"
        case .fencedEpoch(let current, let received):
            "producer epoch \(received) is older than the current epoch \(current)"
        case .transactionOpen(let offset):
            "a transaction has been open since offset \(offset.rawValue)"
        case .fencedCoordinator(let current, let received):
            "coordinator epoch \(received) is older than the current epoch \(current)"
        }
    }
}

internal import Model
internal import Ports

extension RecordAppender {
    /// The first Produce version in which the leader adds the partition to the transaction implicitly (KIP-890).
    package static let implicitAddProduceVersion: Int16 = 12
    /// The first Produce version whose clients understand TRANSACTION_ABORTABLE.
    private static let abortableProduceVersion: Int16 = 11

    /// Returns true if a transactional batch must wait for its coordinator. It is appended once the coordinator
    /// confirms.
    func holdsForVerification(
        _ part: PartitionProduceRequest, of batch: ShardProduceRequest, for partition: Partition
    ) -> Bool {
        guard let verification = part.verification else { return false }
        return replicaManager.transactionVerifier.hold(verification, for: partition) {
            [unowned self] code in
            guard code == .none else {
                let rejection = ProducePartitionResult.failure(
                    Self.clientError(code, to: batch.version))
                let outcome = rejectionOutcome(rejection, to: part)
                batch.operation.runCoalesced { $0.finished(part.index, outcome) }
                return
            }
            var part = part
            part.isVerified = true
            part.isDequeued = false
            produce(batch.with([part]))
        }
    }

    private static func clientError(_ code: ErrorCode, to version: Int16) -> ErrorCode {
        switch code {
        case .producerFenced: .invalidProducerEpoch
        case .transactionAbortable where version < abortableProduceVersion: .invalidTxnState
        default: code
        }
    }
}

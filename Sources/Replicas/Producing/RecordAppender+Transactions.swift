internal import Model
internal import Ports

extension RecordAppender {
    /// The first Produce version in which the leader adds the partition to the transaction implicitly (KIP-890).
    package static let enlistingProduce: Int16 = 12
    /// The first Produce version whose clients understand TRANSACTION_ABORTABLE.
    private static let abortableProduce: Int16 = 11

    /// Returns true if a transactional batch must wait for its coordinator. It is appended once the coordinator
    /// confirms.
    func holds(_ part: ProducePart, of batch: ProduceBatch, for partition: Partition) -> Bool {
        guard let wish = part.wish else { return false }
        return replicaManager.enlistments.hold(wish, for: partition) { [unowned self] code in
            guard code == .none else {
                let refusal = ProduceOutcome.failure(Self.told(code, to: batch.version))
                let outcome = answer(refusal, to: part)
                batch.operation.runGathered { $0.finished(part.index, outcome) }
                return
            }
            var part = part
            part.isEnlisted = true
            part.isDequeued = false
            produce(batch.with([part]))
        }
    }

    private static func told(_ code: ErrorCode, to version: Int16) -> ErrorCode {
        switch code {
        case .producerFenced: .invalidProducerEpoch
        case .transactionAbortable where version < abortableProduce: .invalidTxnState
        default: code
        }
    }
}

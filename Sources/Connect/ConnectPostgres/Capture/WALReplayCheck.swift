internal import SQLClient

/// The last transaction that the server has sent before an offset.
struct LastSentTransaction: Equatable {
    /// The LSN of the transaction's commit record. The server has sent no transaction with a later commit record.
    var lsn: LSN
    /// The commit time in microseconds since 1970, or nil if the transaction is unknown and `lsn` is an upper bound.
    var time: Int64?
}

/// Detects whether the PostgreSQL server was restored from a disk snapshot (docs/design/capture.md).
///
/// A restored server keeps its timeline and its replication slots, but its WAL goes back to an earlier LSN. New
/// transactions can then get LSNs below the task's stored source offset. A task that resumed at that offset would miss
/// these transactions.
///
/// To detect a restore, the task starts streaming slightly earlier, at the last transaction that it has already
/// received. The check fails in two cases:
///
/// - The server does not resend that transaction, although the replication slot has not advanced past it.
/// - The server sends a different transaction below the stored offset.
struct WALReplayCheck {
    enum Verdict {
        /// The stream has not reached the stored offset yet, so it repeats transactions that the task has processed.
        case replaying
        case passed
        /// The server's WAL differs from the WAL that the task has read.
        case failed
    }

    let start: LSN
    private let offset: LSN
    /// The last transaction before the offset, or nil if the server is not expected to send the transaction again.
    private var expected: LastSentTransaction?

    /// Returns nil if the slot has confirmed all WAL that the task has read, because the server cannot resend that WAL.
    init?(offset: LSN, last: LastSentTransaction, confirmed: LSN) {
        self.offset = offset
        start = max(confirmed, min(last.lsn, offset))
        expected = last.time != nil && last.lsn >= confirmed ? last : nil
        guard start < offset || expected != nil else { return nil }
    }

    mutating func transactionBegan(_ transaction: LastSentTransaction) -> Verdict {
        guard let expected = expected.take() else {
            return transaction.lsn >= offset ? .passed : .failed
        }
        guard transaction == expected else { return .failed }
        return transaction.lsn >= offset ? .passed : .replaying
    }

    /// Handles a keep-alive message, which states that the server has sent all transactions before `sent`.
    func keepAliveReceived(_ sent: LSN) -> Verdict {
        if let expected { return sent > expected.lsn ? .failed : .replaying }
        return sent >= offset ? .passed : .replaying
    }
}

import Controller
import InternalRecords
import Metadata
import Model
import TestSupport

@testable import KRaftServer

/// An in-memory metadata log whose commits and leadership the test controls.
final class MemoryRecordLog: MetadataLogWriter {
    private(set) var logEndOffset = Offset(0)
    private var batches: [(records: [MetadataRecord], position: MetadataPosition)] = []
    private var deliveredCount = 0
    var leadingTerm: Term?
    /// The time for which the voters have confirmed the leadership.
    var confirmedAt = Instant.distantFuture {
        didSet { completeConfirmations() }
    }
    private var confirmations: [(term: Term, since: Instant, completion: (Bool) -> Void)] = []

    func confirmLeadership(
        in term: Term, since time: Instant, _ completion: @escaping (Bool) -> Void
    ) {
        confirmations.append((term, time, completion))
        completeConfirmations()
    }

    func completeConfirmations() {
        for waiter in exchange(&confirmations, with: []) {
            if waiter.term != leadingTerm || confirmedAt >= waiter.since {
                waiter.completion(waiter.term == leadingTerm)
            } else {
                confirmations.append(waiter)
            }
        }
    }

    func raiseKRaftVersion(
        to level: Int16, _ completion: @escaping (Result<Offset, ControllerError>) -> Void
    ) {
        completion(.failure(ControllerError(.invalidUpdateVersion, "this log has no voters")))
    }

    var quorumMembership = QuorumMembership(kraftVersion: 1, voters: [BrokerID(1)])

    func append(
        _ records: [MetadataRecord], versions: MetadataRecordVersions, in term: Term,
        at firstOffset: Offset?
    ) -> Offset? {
        guard term == leadingTerm else { return nil }
        logEndOffset = logEndOffset + Int64(records.count)
        let last = logEndOffset - Int64(1)
        batches.append((records, MetadataPosition(lastOffset: last, term: term, timestamp: .none)))
        return last
    }

    /// Commits at most `count` uncommitted batches and delivers them to `driver`.
    func commit(to driver: ControllerDriver, _ count: Int = .max) {
        for batch in batches[deliveredCount...].prefix(count) {
            deliveredCount += 1
            driver.committed(batch.records, endingAt: batch.position)
        }
    }

    /// Drops the uncommitted batches, as truncating to a new leader's log would.
    func truncate() {
        batches.removeSubrange(deliveredCount...)
        logEndOffset = batches.last.map { $0.position.lastOffset.next } ?? .zero
    }
}

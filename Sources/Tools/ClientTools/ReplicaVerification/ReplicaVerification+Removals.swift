internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import Platform
internal import Records
internal import ToolKit

/// These checks detect a replica that still serves records which the other replicas have deleted or aborted (decision
/// 0350).
///
/// Healthy replicas also differ for a short time, while a deletion or a compaction is in progress. Each check therefore
/// compares the replicas a second time, and reports a difference only if it is still there.
extension ReplicaVerification {
    /// The maximum number of record keys that the tool holds in memory for one replica. If a log has more keys, the
    /// tool reads the log in several passes.
    private static let keysMax = 4_000_000

    /// A record that a `read_committed` consumer would see on `replica`, but not on `other`.
    private struct ViewDifference: Hashable {
        let replica: BrokerID
        let other: BrokerID
        let record: CommittedView.Mismatch

        var order: (Offset, BrokerID, BrokerID) { (record.offset, replica, other) }

        var finding: String {
            let cause =
                record.isOpenTransaction
                ? "has a transaction without a marker, which has ended on"
                : "returns this record as the latest value of its key, unlike"
            return "offset \(record.offset.rawValue): replica \(replica.rawValue) \(cause) replica "
                + "\(other.rawValue). Consumers see different records when the leader changes."
        }
    }

    /// Compares the state that a `read_committed` consumer would build from each replica of a compacted log. Returns a
    /// description of the first difference, or nil if there is none.
    func compareViews(_ plan: PartitionTarget) async throws(ReadFailure) -> String? {
        guard plan.mode != .uncompacted, plan.replicas.count > 1 else { return nil }
        var pending = [0...UInt64.max]
        while let hashes = pending.popLast() {
            guard let first = try await viewDifferences(plan, hashes) else {
                let middle = hashes.lowerBound + (hashes.upperBound - hashes.lowerBound) / 2
                pending += [hashes.lowerBound...middle, middle + 1...hashes.upperBound]
                continue
            }
            guard !first.isEmpty else { continue }
            let second = try await viewDifferences(plan, hashes) ?? first
            if let found = first.intersection(second).min(by: { $0.order < $1.order }) {
                return found.finding
            }
        }
        return nil
    }

    /// Compares the latest committed value of each key across the replicas, using the first replica as the reference.
    /// Only the keys whose hash is in `hashes` are compared. Returns nil if these keys do not fit in memory.
    private func viewDifferences(_ plan: PartitionTarget, _ hashes: ClosedRange<UInt64>)
        async throws(ReadFailure) -> Set<ViewDifference>?
    {
        var outcome = Outcome()
        await findRange(plan, &outcome)
        var model: (replica: BrokerID, view: CommittedView)?
        var found: Set<ViewDifference> = []
        for replica in outcome.compared {
            guard let view = try await view(plan, replica, outcome.range, hashes) else {
                return nil
            }
            guard let model else {
                model = (replica, view)
                continue
            }
            for record in view.mismatches(with: model.view) {
                found.insert(ViewDifference(replica: replica, other: model.replica, record: record))
            }
            for record in model.view.mismatches(with: view) {
                found.insert(ViewDifference(replica: model.replica, other: replica, record: record))
            }
        }
        return found
    }

    private func view(
        _ plan: PartitionTarget, _ replica: BrokerID, _ range: Range<Offset>,
        _ hashes: ClosedRange<UInt64>
    ) async throws(ReadFailure) -> CommittedView? {
        var view = CommittedView(of: range, keyHashes: hashes)
        var offset = range.lowerBound
        while offset < range.upperBound {
            let (batches, next) = try await fetch(plan, replica, offset, range)
            for batch in batches {
                do throws(RecordBatchError) {
                    try view.add(batch)
                } catch {
                    let cause = ClientError.corruptBatch(
                        plan.partition, offset: batch.baseOffset, reason: "\(error)")
                    throw ReadFailure(replica: replica, cause: cause)
                }
            }
            // Limit the memory that is used for the keys and open transactions read so far (`view`). If there are too
            // many, return nil. The caller then splits the range of key hashes, and reads each part separately.
            //
            // Splitting reduces only the number of keys, not the number of open transactions. To keep the splitting
            // from going on forever, ignore the limit once the range is very small.
            if view.count > Self.keysMax, hashes.upperBound - hashes.lowerBound > 1 << 48 {
                return nil
            }
            offset = next
        }
        return view
    }

    /// Describes the records that one replica serves although another replica has deleted them. Returns nil if there
    /// are no such records. Also returns nil if retention can explain the difference, because each replica applies
    /// retention independently.
    func compareStarts(_ plan: PartitionTarget, _ outcome: Outcome) async throws(ReadFailure)
        -> String?
    {
        guard try await unexplainedStart(plan, outcome) != nil else { return nil }
        await admin.sleep(for: Self.followerCatchUpTimeout)
        var later = Outcome()
        await findRange(plan, &later)
        guard let (replica, offsets) = try await unexplainedStart(plan, later),
            offsets.lowerBound < outcome.range.lowerBound
        else { return nil }
        return "replica \(replica.rawValue) serves the offsets \(offsets.lowerBound.rawValue) to "
            + "\(offsets.upperBound.rawValue - 1), which another replica has deleted. "
            + Remedy.repeatDeletion(before: later.range.lowerBound).description
    }

    private func unexplainedStart(_ plan: PartitionTarget, _ outcome: Outcome)
        async throws(ReadFailure) -> (replica: BrokerID, offsets: Range<Offset>)?
    {
        guard !plan.isTiered, let retainedMilliseconds = plan.retainedMilliseconds else {
            return nil
        }
        for (replica, bounds) in zip(outcome.compared, outcome.bounds) {
            let extra = bounds.clamped(to: .zero..<outcome.range.lowerBound)
            guard !extra.isEmpty else { continue }
            let (batches, _) = try await fetch(plan, replica, extra.upperBound - 1, extra)
            guard let newest = batches.first?.header.maxTimestamp else { continue }
            let age = SystemClock.wall().rawValue - max(newest.rawValue, 0)
            if age < retainedMilliseconds { return (replica, extra) }
        }
        return nil
    }
}

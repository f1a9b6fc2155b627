internal import Bytes
package import Model

/// The offsets of the values that compaction must retain in a log: the latest committed value of each key.
///
/// Compaction removes a committed value only if a later committed record has the same key. When one log has a value
/// that another log lacks, a comparison of the two logs uses this type to decide whether compaction explains the
/// difference (docs/design/storage.md). The caller adds the records of one log in offset order.
///
/// The type keeps a 64-bit hash of each key. After a hash collision, the latest value of a key can be missing, but a
/// replaced value is never reported as the latest value.
package struct LatestValues: Sendable {
    /// The latest record that an open transaction has written for a key.
    private struct UncommittedRecord {
        let offset: Offset
        /// True if `LatestValues` must remember this record as its key's latest value when the transaction commits.
        /// False if `LatestValues` must forget the key at that point, for example because this record is a tombstone.
        let isTrackedValue: Bool
    }

    private let keyHashes: ClosedRange<UInt64>
    /// The offset of the latest committed value of each tracked key, by the hash of the key.
    private var committed: [UInt64: Offset] = [:]
    /// The records of each producer's open transaction, by producer ID and then by the hash of the record key. Each of
    /// these records has a higher offset than the committed value of the same key.
    private var uncommitted: [ProducerID: [UInt64: UncommittedRecord]] = [:]

    /// Creates an empty instance.
    ///
    /// - Parameter keyHashes: The instance tracks only the record keys whose hash is in this range. A smaller range
    ///   needs less memory.
    package init(keyHashes: ClosedRange<UInt64> = 0...UInt64.max) { self.keyHashes = keyHashes }

    /// The number of committed and uncommitted records that this instance holds in memory.
    package var count: Int { uncommitted.values.reduce(committed.count) { $0 + $1.count } }

    package var isEmpty: Bool { count == 0 }

    /// The offset of the first record that compaction is certain to keep, or nil if there is no such record.
    ///
    /// Compaction keeps the latest committed record of each key. However, this property ignores a key that has a newer
    /// record in an open transaction. If that transaction commits, compaction can remove the key's older record.
    package var firstRetainedOffset: Offset? {
        committed.lazy.filter { !hasUncommittedRecord(with: $0.key) }.map(\.value).min()
    }

    /// Returns the offsets of the values that this log has and that the log `other` lacks. Only the latest committed
    /// value of each key counts. Two values are considered equal if they have the same key and offset.
    package func offsets(missingFrom other: LatestValues) -> [Offset] {
        committed.compactMap { hash, offset in other.committed[hash] == offset ? nil : offset }
    }

    /// Adds the next record of the log, which must not be a control record. When the record is committed, its offset is
    /// stored as the latest offset of its key.
    ///
    /// A tombstone only removes the key's stored offset. Replicas remove tombstones at different times, so a comparison
    /// of two replicas must not expect both replicas to have the tombstone.
    ///
    /// - Parameter record: The record. A record without a key is ignored.
    /// - Parameter producer: The producer whose transaction contains the record, or nil if the record is already
    ///   committed.
    /// - Parameter isTracked: If false, the record only removes the key's stored offset, as a tombstone does.
    package mutating func add(
        _ record: Record, inTransactionOf producer: ProducerID?, isTracked: Bool
    ) {
        guard let key = record.key else { return }
        let hash = UInt64(truncatingIfNeeded: key.hashValue)
        guard keyHashes.contains(hash) else { return }
        let added = UncommittedRecord(
            offset: record.offset, isTrackedValue: isTracked && record.value != nil)
        guard let producer else { return commit(added, with: hash) }
        if added.isTrackedValue || committed[hash] != nil || hasUncommittedRecord(with: hash) {
            uncommitted[producer, default: [:]][hash] = added
        }
    }

    /// Ends the producer's open transaction. The transaction's records become committed if `isCommit` is true, and are
    /// discarded otherwise.
    package mutating func endTransaction(of producer: ProducerID, isCommit: Bool) {
        guard let records = uncommitted.removeValue(forKey: producer), isCommit else { return }
        for (hash, record) in records { commit(record, with: hash) }
    }

    private func hasUncommittedRecord(with hash: UInt64) -> Bool {
        uncommitted.values.contains { $0[hash] != nil }
    }

    private mutating func commit(_ record: UncommittedRecord, with hash: UInt64) {
        committed[hash] = record.isTrackedValue ? record.offset : nil
        // Forget the uncommitted records of this key that have lower offsets. This record replaces them even if their
        // transactions commit later, because compaction orders the records of a key by offset, not by commit order.
        let replacedProducers = uncommitted.compactMap { producer, records in
            records[hash].flatMap { $0.offset < record.offset ? producer : nil }
        }
        for producer in replacedProducers { uncommitted[producer]?[hash] = nil }
    }
}

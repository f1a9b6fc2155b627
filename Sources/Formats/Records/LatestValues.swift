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
        /// True if this record becomes the tracked latest value of its key when the transaction commits. False if the
        /// commit leaves the key without a tracked value, for example because the record is a tombstone.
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

    /// The lowest offset among the latest committed values of all keys, or nil if there is no such value. Compaction
    /// always retains these values.
    ///
    /// A key is left out if it also has a newer record in an open transaction. That transaction may commit later in the
    /// log, and compaction could then remove the key's older value.
    package var firstRetainedOffset: Offset? {
        committed.lazy.filter { !hasUncommittedRecord(with: $0.key) }.map(\.value).min()
    }

    /// Compares this log with the log `other`, key by key. Returns the offset of each key's latest committed value in
    /// this log, unless `other` has the same offset for that key.
    package func offsets(missingFrom other: LatestValues) -> [Offset] {
        committed.compactMap { hash, offset in other.committed[hash] == offset ? nil : offset }
    }

    /// Adds the next data record of the log. Once the record is committed, its offset replaces the offset that is
    /// stored for its key.
    ///
    /// A tombstone only removes the stored offset. Replicas remove their tombstones at different times, so a comparison
    /// of two logs must not expect a tombstone to be in both.
    ///
    /// - Parameter record: The record. A record without a key is ignored.
    /// - Parameter producer: The producer whose transaction contains the record, or nil if the record is already
    ///   committed.
    /// - Parameter isTracked: False to treat the record like a tombstone, so that its own offset is not stored.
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

internal import Bytes
package import Model

/// A map from each record key in a log to the offset of the key's latest committed value. The caller adds the log's
/// records in offset order.
///
/// The map is used to compare two logs (docs/design/storage.md). If one log lacks a value, compaction may have removed
/// that value. But compaction always keeps a key's latest committed value, so it cannot explain a missing latest value.
///
/// The map stores only a 64-bit hash of each key. A hash collision can drop a key from the map, but can never make an
/// older value appear to be the latest value.
package struct LatestValues: Sendable {
    /// The latest record that an open transaction has written for a key.
    private struct UncommittedRecord {
        let offset: Offset
        /// Determines what happens when this record's transaction commits. If true, the record's offset is stored as
        /// the latest offset of its key. If false, as for a tombstone, the key's stored offset is removed.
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
    /// Such a record meets two conditions:
    ///
    /// - It is the latest committed record of its key.
    /// - No open transaction has written the same key. Otherwise, a commit would make the record obsolete.
    package var firstRetainedOffset: Offset? {
        committed.lazy.filter { !hasUncommittedRecord(with: $0.key) }.map(\.value).min()
    }

    /// Returns the offsets of the latest committed values that `other` lacks. A value counts as missing if `other` has
    /// no offset, or a different offset, for the value's key.
    package func offsets(missingFrom other: LatestValues) -> [Offset] {
        committed.compactMap { hash, offset in other.committed[hash] == offset ? nil : offset }
    }

    /// Adds the next record of the log, which must not be a control record. Once the record is committed, its offset is
    /// stored as the latest offset of its key.
    ///
    /// A tombstone removes its key's stored offset, and is not stored itself. Replicas compact tombstones away at
    /// different times, so storing tombstones would make healthy replicas appear to differ.
    ///
    /// - Parameter record: The record. A record without a key is ignored.
    /// - Parameter producer: The producer whose transaction contains the record, or nil if the record is already
    ///   committed.
    /// - Parameter isTracked: If false, the record is treated like a tombstone.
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

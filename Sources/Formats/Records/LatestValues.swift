internal import Bytes
package import Model

/// The offsets of the values that compaction must retain in a log: the latest committed value of each key.
///
/// Compaction removes a committed value only if a later committed record has the same key. The comparisons of compacted
/// logs use this type to decide whether compaction explains a value that one log has and another log lacks
/// (docs/design/storage.md). The caller adds the records of one log in offset order.
///
/// The type keeps a 64-bit hash of each key. A hash collision can hide a value, but cannot add a replaced value.
package struct LatestValues: Sendable {
    /// The latest record with one key in an open transaction.
    private struct UncommittedRecord {
        let offset: Offset
        /// False if the record only replaces the earlier values of its key.
        let isTrackedValue: Bool
    }

    private let keyHashes: ClosedRange<UInt64>
    /// The offset of each tracked value that is committed, by the hash of its key.
    private var committed: [UInt64: Offset] = [:]
    /// The records of each producer's open transaction, by the hash of their key. Each of these records is later than
    /// the entry for its key in `committed`.
    private var uncommitted: [ProducerID: [UInt64: UncommittedRecord]] = [:]

    /// Creates an instance without values.
    ///
    /// - Parameter keyHashes: The hashes of the keys to include. A smaller range needs less memory.
    package init(keyHashes: ClosedRange<UInt64> = 0...UInt64.max) { self.keyHashes = keyHashes }

    /// The number of committed and uncommitted records that this instance holds in memory.
    package var count: Int { uncommitted.values.reduce(committed.count) { $0 + $1.count } }

    package var isEmpty: Bool { count == 0 }

    /// The lowest offset of a tracked value that compaction cannot have removed, or nil if there is no such value. A
    /// value does not count while an open transaction has a later record with its key, because that transaction may
    /// have committed beyond the records that were added.
    package var firstRetainedOffset: Offset? {
        committed.lazy.filter { !hasUncommittedRecord(with: $0.key) }.map(\.value).min()
    }

    /// Returns the offsets of the latest committed values that are not the latest values of their keys in `other`.
    package func offsets(missingFrom other: LatestValues) -> [Offset] {
        committed.compactMap { hash, offset in other.committed[hash] == offset ? nil : offset }
    }

    /// Adds the next data record. When the record is committed, it replaces the earlier values of its key.
    ///
    /// - Parameters:
    ///   - record: The record. A record without a key is ignored.
    ///   - producer: The producer whose transaction contains the record, or nil if the record is already committed.
    ///   - isTracked: True to keep the record's offset until a later record replaces it. A tombstone is never tracked,
    ///     because each log removes its tombstones at a different time.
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

    /// Commits or discards the records of the producer's open transaction, as the transaction's marker states.
    package mutating func endTransaction(of producer: ProducerID, isCommit: Bool) {
        guard let records = uncommitted.removeValue(forKey: producer), isCommit else { return }
        for (hash, record) in records { commit(record, with: hash) }
    }

    private func hasUncommittedRecord(with hash: UInt64) -> Bool {
        uncommitted.values.contains { $0[hash] != nil }
    }

    private mutating func commit(_ record: UncommittedRecord, with hash: UInt64) {
        committed[hash] = record.isTrackedValue ? record.offset : nil
        // Compaction orders the records of a key by their offsets, not by the offsets of their commit markers.
        let replacedProducers = uncommitted.compactMap { producer, records in
            records[hash].flatMap { $0.offset < record.offset ? producer : nil }
        }
        for producer in replacedProducers { uncommitted[producer]?[hash] = nil }
    }
}

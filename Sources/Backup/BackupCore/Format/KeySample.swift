internal import Bytes
internal import Model
internal import Records

/// A sample of the most recently written record keys of a compacted partition (docs/design/backup.md). The backup uses
/// the sample to detect that the source cluster has lost the partition's newest records.
///
/// The backup normally detects such a loss by checking that the leader still has the last backed-up batch. In a
/// compacted partition, however, compaction may have removed that batch.
///
/// Compaction always keeps the newest committed record of each key. When the backup copies the partition again, it
/// therefore expects to find each sampled key at the same offset as before, or at a later offset. A key can be absent
/// without data loss only if a tombstone has deleted the key and has since expired.
struct KeySample: Equatable, Sendable {
    /// A sampled record key, with the offset of the newest copied record that has this key. Tombstones are not sampled.
    struct Entry: Equatable, Sendable {
        let keyHash: UInt64
        let offset: Offset
        /// The producer ID of the sampled record while the record's transaction is open. The value is `.none` if the
        /// record is not part of an open transaction.
        var openProducer = ProducerID.none
        /// True if the source partition still has a record with the same key below `offset`. The backup sets this flag
        /// while it copies the partition again from the beginning.
        ///
        /// The flag matters if the record at `offset` has disappeared from the source partition. If a tombstone had
        /// deleted the key, compaction would have removed the older record too. So if the older record still exists,
        /// the record at `offset` was lost and not deleted.
        var hasOlderRecord = false
    }

    static let keysMax = 16

    /// The keys of the newest records that the backup has copied from the partition, in offset order. The list starts
    /// empty whenever the backup copies the partition again from the beginning.
    private(set) var newest: [Entry] = []
    /// The sampled record keys that have not appeared in the new copy of the partition yet.
    ///
    /// When the backup copies a partition again, it checks for lost records by looking for keys from an earlier copy.
    /// Each entry holds such a key and its offset. The entry is removed once the new copy has that key at the same or a
    /// higher offset.
    private(set) var expected: [Entry] = []
    /// The last time at which all keys in `expected` were known to exist in the partition.
    ///
    /// The backup collected these keys in an earlier pass over the partition's log. The value is the time at which that
    /// pass last reached the end of the log. If the keys come from several passes, the oldest pass determines the
    /// value.
    private var expectedSince = Timestamp.none

    init() {}

    /// Starts a new sample of record keys when the backup copies a partition again from the beginning.
    ///
    /// The keys of the earlier sample should appear again in the new copy. A missing key is a sign of data loss. For
    /// that check, this initializer saves the earlier keys in `expected`. It skips keys whose transactions were still
    /// open.
    ///
    /// - Parameter earlier: The keys that the backup sampled when it previously copied the partition.
    /// - Parameter readTime: The last time that the backup reached the end of the log during the previous copy.
    init(replacing earlier: KeySample, readTime: Timestamp) {
        let committed = earlier.newest.filter { $0.openProducer == .none }
        expected = Array((earlier.expected + committed).prefix(2 * Self.keysMax))
        expectedSince = earlier.expected.isEmpty ? readTime : earlier.expectedSince
    }

    /// Updates the sample of recently written keys with the records in `batches`, which the backup has just copied.
    mutating func add(_ batches: SharedBytes) {
        var sequence = RecordBatchSequence(batches)
        do throws(RecordBatchError) {
            while let batch = try sequence.next() { try add(batch) }
        } catch {
            // The records of a batch cannot be decoded, but the backup still copies the batch. One of these records
            // could be a tombstone or a newer value for a key in the sample. If that key later disappeared from the
            // partition, the backup could wrongly report a data loss. Discard the sample to prevent such a report.
            self = KeySample()
        }
    }

    private mutating func add(_ batch: RecordBatchView) throws(RecordBatchError) {
        let producer = batch.isTransactional ? batch.producerID : .none
        guard !batch.isControl else {
            guard let marker = try batch.endTransactionMarker() else { return }
            if !marker.isCommit { newest.removeAll { $0.openProducer == producer } }
            for index in newest.indices where newest[index].openProducer == producer {
                newest[index].openProducer = .none
            }
            return
        }
        var cursor = try batch.records()
        while let record = try cursor.next() {
            guard let hash = record.key.map(Self.hash) else { continue }
            expected.removeAll { $0.keyHash == hash && $0.offset <= record.offset }
            for index in expected.indices where expected[index].keyHash == hash {
                expected[index].hasOlderRecord = true
            }
            newest.removeAll { $0.keyHash == hash }
            guard record.value != nil else { continue }
            if newest.count >= Self.keysMax { newest.removeFirst() }
            newest.append(Entry(keyHash: hash, offset: record.offset, openProducer: producer))
        }
    }

    /// Returns the 64-bit FNV-1a hash of a key.
    private static func hash(_ key: SharedBytes) -> UInt64 {
        var hash = FNV1a()
        for index in 0..<key.count { hash.combine(UInt64(key[index])) }
        return hash.value
    }

    /// Returns true if the partition in the source cluster was rolled back to an earlier state.
    ///
    /// The backup remembers the keys of a few records that it has copied (`expected`). If it later copies the partition
    /// again, it looks for these records in the new copy. A missing record proves a rollback if neither compaction nor
    /// retention can explain its absence.
    ///
    /// Call this method only after the new copy has reached the end of the log.
    func revealsRewind(logStart: Offset, tombstoneRetention: Duration, now: Timestamp) -> Bool {
        let mayHaveExpiredTombstones =
            now < expectedSince || now - expectedSince >= tombstoneRetention
        return expected.contains {
            $0.offset >= logStart && ($0.hasOlderRecord || !mayHaveExpiredTombstones)
        }
    }

    /// Discards `expected`, which holds sample record keys from an earlier backup of the partition.
    ///
    /// Call this method only after `revealsRewind`, which uses these keys to check whether the partition has lost
    /// records since that backup.
    mutating func endComparison() { (expected, expectedSince) = ([], .none) }
}

extension KeySample: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        newest = try reader.decode()
        expected = try reader.decode()
        expectedSince = try reader.decode()
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(newest)
        writer.encode(expected)
        writer.encode(expectedSince)
    }
}

extension KeySample.Entry: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            keyHash: try reader.uint64(), offset: try reader.decode(),
            openProducer: try reader.decode(), hasOlderRecord: try reader.bool())
    }

    func encode(to writer: inout ByteWriter) {
        writer.uint64(keyHash)
        writer.encode(offset)
        writer.encode(openProducer)
        writer.bool(hasOlderRecord)
    }
}

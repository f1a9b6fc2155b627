internal import Bytes
internal import Model
internal import Records

/// The most recently written record keys of a compacted partition. The backup uses these keys to detect that the
/// partition has returned to an earlier state in the source cluster (docs/design/backup.md). The usual check, whether
/// the leader still has the last backed-up batch, does not work if compaction has removed that batch.
///
/// Compaction removes a committed value only if a later record has the same key. When the backup copies the partition
/// again, the new copy must therefore have each sampled key at the sampled offset or at a later offset. The exception
/// is a key that was deleted by a tombstone that has since expired.
struct KeySample: Equatable, Sendable {
    /// A sampled record key, with the offset of the newest copied record that has this key. Tombstones are not sampled.
    struct Entry: Equatable, Sendable {
        let keyHash: UInt64
        let offset: Offset
        /// The producer ID of the sampled record while the record's transaction is open. The value is `.none` if the
        /// record is not part of an open transaction.
        var openProducer = ProducerID.none
        /// True if the backup has found an older record with this key, below `offset`, while it copied the partition
        /// again from the beginning.
        ///
        /// A tombstone for the key would have removed the older record too. If the older record exists but the record
        /// at `offset` is missing, the source cluster has therefore lost data.
        var hasOlderRecord = false
    }

    static let keysMax = 16

    /// The keys of the newest records that the backup has copied from the partition, in offset order. The list starts
    /// empty whenever the backup copies the partition again from the beginning.
    private(set) var newest: [Entry] = []
    /// The record keys that were sampled from an earlier backup copy of the partition, and that the current copy has
    /// not found yet. A key counts as found once the backup copies a record with that key at or after the offset at
    /// which the key was sampled.
    private(set) var expected: [Entry] = []
    /// The time at which the backup last reached the end of the log before it began to copy the partition again from
    /// the start. If the copying restarts once more while `expected` still has keys, this time does not change.
    private var expectedSince = Timestamp.none

    init() {}

    /// Creates a new sample of record keys when the backup starts to copy a partition again from the beginning. The
    /// backup expects the new copy to contain the keys in `earlier`, except for keys from transactions that were still
    /// open.
    ///
    /// - Parameter earlier: The keys that were sampled from the previous copy.
    /// - Parameter readTime: The time at which the previous copy last reached the end of the log.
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
            // The backup copies a batch even if its records cannot be decoded. These records may have replaced or
            // deleted any sampled key. Discard the sample, because a missing key would no longer prove a data loss.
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

    /// Returns true if the source cluster's partition was rolled back to an earlier state.
    ///
    /// The backup detects a rollback when it copies the partition again. The new copy then lacks a sampled record of
    /// the earlier copy, although neither compaction nor retention can have removed that record. Call this method only
    /// after the new copy has reached the end of the log.
    func revealsRewind(logStart: Offset, tombstoneRetention: Duration, now: Timestamp) -> Bool {
        let mayHaveExpiredTombstones =
            now < expectedSince || now - expectedSince >= tombstoneRetention
        return expected.contains {
            $0.offset >= logStart && ($0.hasOlderRecord || !mayHaveExpiredTombstones)
        }
    }

    /// Clears `expected`, which is a sample of record keys from an earlier backup of the partition. The backup looks
    /// for these keys when it copies the partition again. Call this method only after `revealsRewind` has checked
    /// whether any of these keys is missing.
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

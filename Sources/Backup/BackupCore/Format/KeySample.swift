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
        /// The producer that wrote the sampled record if the record's transaction is still open. Otherwise `.none`.
        var openProducer = ProducerID.none
        /// True if the partition's new backup has an older record with this key, below `offset`. If the sampled record
        /// is missing from the new backup, the source cluster has then lost that record. An expired tombstone cannot be
        /// the explanation, because compaction would have removed the older record before the tombstone.
        var hasOlderRecord = false
    }

    static let keysMax = 16

    /// The most recently written keys in the partition's current backup copy, in offset order.
    private(set) var newest: [Entry] = []
    /// The keys that were sampled in earlier backup copies of the partition, and that the current copy still lacks. A
    /// key is removed when the current copy has a record with that key at the sampled offset or at a later offset.
    private(set) var expected: [Entry] = []
    /// The time at which the backup last read the partition before it started to copy the partition again. If
    /// `expected` has keys from several earlier backups of the partition, this value is the time for the oldest backup.
    private var expectedSince = Timestamp.none

    init() {}

    /// Creates the key sample for a partition that the backup copies again from its start. `earlier` is the key sample
    /// of the previous copy. The new copy is expected to contain each key that has a committed value in `earlier`.
    ///
    /// - Parameter readTime: The time at which the previous copy last reached the end of the log.
    init(replacing earlier: KeySample, readTime: Timestamp) {
        let committed = earlier.newest.filter { $0.openProducer == .none }
        expected = Array((earlier.expected + committed).prefix(2 * Self.keysMax))
        expectedSince = earlier.expected.isEmpty ? readTime : earlier.expectedSince
    }

    /// Updates the sample with the keys in the next copied batches.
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

    /// Returns true if the partition has returned to an earlier state in the source cluster. That is the case if the
    /// new backup of the partition lacks a record that was sampled in an earlier backup, and neither compaction nor
    /// retention can have removed that record. Call this method only after the new backup has reached the end of the
    /// log.
    func revealsRewind(logStart: Offset, tombstoneRetention: Duration, now: Timestamp) -> Bool {
        let mayHaveExpiredTombstones =
            now < expectedSince || now - expectedSince >= tombstoneRetention
        return expected.contains {
            $0.offset >= logStart && ($0.hasOlderRecord || !mayHaveExpiredTombstones)
        }
    }

    /// Forgets the record keys that were sampled in earlier backups of the partition. Call this method after checking
    /// that the partition's new backup contains these keys.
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

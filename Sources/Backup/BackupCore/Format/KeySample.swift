internal import Bytes
internal import Model
internal import Records

/// The most recently written keys of a compacted log. The backup uses these keys to detect that the source's log has
/// returned to an earlier state, even if compaction has removed the last batch of an earlier copy from the leader's log
/// (docs/design/backup.md).
///
/// Compaction removes a committed value only if a later record has the same key. A new copy must therefore have each
/// sampled key of the earlier copy at the sampled offset or at a later offset, unless a tombstone has deleted the key
/// and has expired.
struct KeySample: Equatable, Sendable {
    /// A sampled record key, with the offset of the newest copied record that has this key. Tombstones are not sampled.
    struct Entry: Equatable, Sendable {
        let keyHash: UInt64
        let offset: Offset
        /// The producer whose open transaction has written the value, or `.none` if the value is committed.
        var openProducer = ProducerID.none
        /// True if the partition's new backup copy has a record with this key below `offset`. An expired tombstone then
        /// cannot explain why the sampled record is missing, because compaction removes a key's older records before it
        /// removes the tombstone.
        var hasOlderRecord = false
    }

    static let keysMax = 16

    /// The most recently written keys in the partition's current backup copy, in offset order.
    private(set) var newest: [Entry] = []
    /// The keys that were sampled in earlier backup copies of the partition, and that the current copy still lacks. A
    /// key is removed when the current copy has a record with that key at the sampled offset or at a later offset.
    private(set) var expected: [Entry] = []
    /// `expected` can have keys from several earlier backup copies of the partition. This value is the time at which
    /// the backup last read the log for the oldest of these copies.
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

    /// Returns true if the source cluster's log has returned to an earlier state. The evidence is a record that was
    /// sampled in an earlier backup copy of the partition and is missing from the new copy. The record counts only if
    /// neither compaction nor retention can have removed it. The new copy must have reached the end of the log.
    func revealsRewind(logStart: Offset, tombstoneRetention: Duration, now: Timestamp) -> Bool {
        let mayHaveExpiredTombstones =
            now < expectedSince || now - expectedSince >= tombstoneRetention
        return expected.contains {
            $0.offset >= logStart && ($0.hasOlderRecord || !mayHaveExpiredTombstones)
        }
    }

    /// Ends the comparison with the earlier backup copies of the partition, and forgets the keys that were expected.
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

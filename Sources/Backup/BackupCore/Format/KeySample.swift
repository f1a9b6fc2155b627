internal import Bytes
internal import Model
internal import Records

/// The most recently written keys of a compacted log. The backup uses these keys to detect a rewind if compaction has
/// removed the last batch of an earlier copy from the leader's log (docs/design/backup.md).
///
/// Compaction removes a committed value only if a later record has the same key. A new copy must therefore have each
/// sampled key of the earlier copy at the sampled offset or at a later offset, unless a tombstone has deleted the key
/// and has expired.
struct KeySample: Equatable, Sendable {
    /// The newest copied value of one key.
    struct Entry: Equatable, Sendable {
        let keyHash: UInt64
        let offset: Offset
        /// The producer whose open transaction has written the value, or `.none` if the value is committed.
        var openProducer = ProducerID.none
        /// True if a new copy has the key at a lower offset. An expired tombstone cannot explain such a record, because
        /// compaction removes the older records of a key before it removes the tombstone.
        var hasOlderRecord = false
    }

    static let keysMax = 16

    /// The newest keys of this copy, in offset order.
    private(set) var newest: [Entry] = []
    /// The sampled keys of earlier copies that are still missing from this copy. A key is missing until this copy has a
    /// record with that key at the sampled offset or at a later offset.
    private(set) var expected: [Entry] = []
    /// The time at which the backup last read the oldest of these earlier copies.
    private var expectedSince = Timestamp.none

    init() {}

    /// Creates the sample of a copy that has no records yet and that replaces the copy of `earlier`.
    ///
    /// - Parameter readTime: The time at which the backup last read the earlier copy up to its end.
    init(replacing earlier: KeySample, readTime: Timestamp) {
        let committed = earlier.newest.filter { $0.openProducer == .none }
        expected = Array((earlier.expected + committed).prefix(2 * Self.keysMax))
        expectedSince = earlier.expected.isEmpty ? readTime : earlier.expectedSince
    }

    /// Receives the next copied batches.
    mutating func add(_ batches: SharedBytes) {
        var sequence = RecordBatchSequence(batches)
        do throws(RecordBatchError) {
            while let batch = try sequence.next() { try add(batch) }
        } catch {
            // The backup copies a batch unchanged even if its records cannot be decoded. These records can replace or
            // delete any sampled key, so the sample no longer proves a rewind.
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

    /// Returns true if the source's log has returned to an earlier state: this copy lacks a value of an earlier copy,
    /// and neither compaction nor retention can have removed that value. This copy must have reached the end of the
    /// log.
    func revealsRewind(logStart: Offset, tombstoneRetention: Duration, now: Timestamp) -> Bool {
        let mayHaveExpiredTombstones =
            now < expectedSince || now - expectedSince >= tombstoneRetention
        return expected.contains {
            $0.offset >= logStart && ($0.hasOlderRecord || !mayHaveExpiredTombstones)
        }
    }

    /// Forgets the keys of the earlier copies.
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

public import Bytes
public import Model
public import Records

// Kafka's `.snapshot` file: int16 version, CRC-32C of what follows it, int32 count, then 46 bytes
// per producer (`ProducerSnapshot` schema, version 1). It keeps only the last batch of each.

extension ProducerStateTable {
    private enum FieldOffset {
        static let crc = 2
        static let count = 6
        static let entries = 10
    }

    private static let snapshotVersion: Int16 = 1
    private static let entrySize = 46

    /// Encodes a producer snapshot that covers all batches below `mapEndOffset`. The file is named after that offset.
    public func snapshot() -> SharedBytes {
        var writer = ByteWriter(capacity: FieldOffset.entries + entries.count * Self.entrySize)
        writer.int16(Self.snapshotVersion)
        writer.uint32(0)
        writer.int32(Int32(entries.count))
        for entry in sortedEntries {
            writer.int64(entry.producerID.rawValue)
            writer.int16(entry.epoch)
            writer.int32(entry.lastSequence)
            writer.int64(entry.lastOffset.rawValue)
            writer.int32(entry.batches.last?.offsetDelta ?? 0)
            writer.int64(entry.lastTimestamp.rawValue)
            writer.int32(entry.coordinatorEpoch)
            writer.int64(entry.transactionFirstOffset?.rawValue ?? -1)
        }
        writer.overwrite(writer.crc32c(FieldOffset.count..<writer.count), at: FieldOffset.crc)
        return writer.finish()
    }

    /// Decodes the snapshot that was taken at `offset`, omitting expired producers. The caller must then replay the log
    /// from `offset`.
    public init(
        snapshot bytes: SharedBytes, at offset: Offset, expiration: Duration, now: Timestamp
    ) throws(ProducerSnapshotError) {
        self.init(expiration: expiration, at: offset)
        guard bytes.count >= FieldOffset.entries else {
            throw .invalidLength(entries: 0, bytes: bytes.count)
        }
        let version: Int16 = bytes.integer(at: 0)
        guard version == Self.snapshotVersion else { throw .unsupportedVersion(version) }
        let stored: UInt32 = bytes.integer(at: FieldOffset.crc)
        let computed = bytes.crc32c(FieldOffset.count..<bytes.count)
        guard stored == computed else { throw .crcMismatch(stored: stored, computed: computed) }
        let count = Int(bytes.integer(at: FieldOffset.count, as: Int32.self))
        guard count >= 0, bytes.count == FieldOffset.entries + count * Self.entrySize else {
            throw .invalidLength(entries: count, bytes: bytes.count)
        }
        entries.reserveCapacity(count)
        var seen = Set<ProducerID>(minimumCapacity: count)
        for index in 0..<count {
            let at = FieldOffset.entries + index * Self.entrySize
            guard
                let entry = ProducerStateEntry(bytes[at..<at + Self.entrySize], below: offset),
                seen.insert(entry.producerID).inserted
            else { throw .invalidEntry(index: index) }
            if isExpired(entry, now: now) { continue }
            entries[entry.producerID] = entry
            if let first = entry.transactionFirstOffset {
                open.append(OpenTransaction(producerID: entry.producerID, firstOffset: first))
            }
        }
        open.sort { ($0.firstOffset, $0.producerID) < ($1.firstOffset, $1.producerID) }
    }
}

extension ProducerStateTable {
    /// Returns true if any known producer has a record at or above `start`.
    public func hasWritten(from start: Offset) -> Bool {
        entries.values.contains { $0.lastOffset >= start }
    }

    /// Restores duplicate detection for a batch that precedes the loaded producer snapshot. A snapshot stores only each
    /// producer's last batch, but a producer may retry any of its last five. Call this in offset order.
    public mutating func restoreBatch(_ batch: RecordBatchHeader) {
        guard batch.hasProducerID, !batch.isControl, batch.lastOffset < mapEndOffset else { return }
        entries[batch.producerID]?.restoreBatch(
            ProducerBatchMetadata(batch), epoch: batch.producerEpoch)
    }
}

extension ProducerStateEntry {
    /// Decodes one entry of a producer snapshot. Returns nil if a value is invalid or an offset is not below `end`.
    fileprivate init?(_ bytes: SharedBytes, below end: Offset) {
        let producerID = ProducerID(bytes.integer(at: 0))
        let lastSequence: Int32 = bytes.integer(at: 10)
        let lastOffset = Offset(bytes.integer(at: 14))
        let offsetDelta: Int32 = bytes.integer(at: 22)
        let firstOffset = Offset(bytes.integer(at: 38))
        guard producerID >= ProducerID(0), lastSequence >= -1, offsetDelta >= 0 else { return nil }
        guard lastOffset >= .none, lastOffset < end else { return nil }
        guard firstOffset >= .none, firstOffset < end else { return nil }
        self.init(
            producerID, epoch: bytes.integer(at: 8), lastTimestamp: Timestamp(bytes.integer(at: 26))
        )
        coordinatorEpoch = bytes.integer(at: 34)
        transactionFirstOffset = firstOffset == .none ? nil : firstOffset
        guard lastOffset >= .zero else { return }
        guard Int64(offsetDelta) <= lastOffset.rawValue else { return nil }
        batches = [
            ProducerBatchMetadata(
                lastSequence: lastSequence, lastOffset: lastOffset, offsetDelta: offsetDelta,
                timestamp: lastTimestamp)
        ]
    }
}

extension ProducerStateTable {
    /// Copies the state of the producers whose last batch lies below `logStart` from `source` into this table. Skips a
    /// producer for which this table already has batches or a higher epoch. Returns true if this table has changed.
    ///
    /// Use this method for a log that has received only the batches from `logStart` on. Such a log has no batches of
    /// these producers, so their state cannot be rebuilt from the log.
    ///
    /// The open transactions of these producers are not copied. The log has none of their records, and may also lack
    /// the commit or abort markers that would end them.
    @discardableResult
    public mutating func inheritProducers(of source: ProducerStateTable, below logStart: Offset)
        -> Bool
    {
        var hasChanged = false
        for var entry in source.entries.values where entry.lastOffset < logStart {
            if let own = entries[entry.producerID] {
                guard own.batches.isEmpty, !entry.batches.isEmpty, own.epoch <= entry.epoch else {
                    continue
                }
            }
            entry.transactionFirstOffset = entries[entry.producerID]?.transactionFirstOffset
            (entries[entry.producerID], hasChanged) = (entry, true)
        }
        return hasChanged
    }
}

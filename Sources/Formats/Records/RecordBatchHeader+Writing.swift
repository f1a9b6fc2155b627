internal import Bytes
internal import Model

// Encoding of batch headers. The size and the CRC are computed from the finished batch.

extension RecordBatchHeader {
    /// Creates a header for a new batch, with placeholders for the size and the CRC.
    init(
        baseOffset: Offset, partitionLeaderEpoch: LeaderEpoch, attributes: RecordBatchAttributes,
        lastOffsetDelta: Int32, baseTimestamp: Timestamp, maxTimestamp: Timestamp,
        producerID: ProducerID, producerEpoch: Int16, baseSequence: Int32, recordCount: Int32
    ) {
        self.baseOffset = baseOffset
        self.sizeInBytes = Self.size
        self.partitionLeaderEpoch = partitionLeaderEpoch
        self.crc = 0
        self.attributes = attributes
        self.lastOffsetDelta = lastOffsetDelta
        self.baseTimestamp = baseTimestamp
        self.maxTimestamp = maxTimestamp
        self.producerID = producerID
        self.producerEpoch = producerEpoch
        self.baseSequence = baseSequence
        self.recordCount = recordCount
    }

    /// Writes the header, including size and CRC, over the first 61 bytes of `bytes`, which must be the complete batch.
    func stamp(on bytes: SharedBytes) {
        precondition(bytes.count >= Self.size, "the buffer must fit the header")
        precondition(bytes.count <= Int(Int32.max), "a batch is smaller than 2^31 bytes")
        bytes.overwrite(baseOffset.rawValue, at: FieldOffset.baseOffset)
        bytes.overwrite(Int32(bytes.count - Self.lengthPrefix), at: FieldOffset.batchLength)
        bytes.overwrite(partitionLeaderEpoch.rawValue, at: FieldOffset.partitionLeaderEpoch)
        bytes.overwrite(magic, at: FieldOffset.magic)
        bytes.overwrite(attributes.rawValue, at: FieldOffset.attributes)
        bytes.overwrite(lastOffsetDelta, at: FieldOffset.lastOffsetDelta)
        bytes.overwrite(baseTimestamp.rawValue, at: FieldOffset.baseTimestamp)
        bytes.overwrite(maxTimestamp.rawValue, at: FieldOffset.maxTimestamp)
        bytes.overwrite(producerID.rawValue, at: FieldOffset.producerID)
        bytes.overwrite(producerEpoch, at: FieldOffset.producerEpoch)
        bytes.overwrite(baseSequence, at: FieldOffset.baseSequence)
        bytes.overwrite(recordCount, at: FieldOffset.recordCount)
        bytes.overwrite(bytes.crc32c(FieldOffset.attributes..<bytes.count), at: FieldOffset.crc)
    }

    /// Builds a batch from this header and a copy of `payload`.
    func batch(with payload: SharedBytes) -> SharedBytes {
        var writer = ByteWriter(capacity: Self.size + payload.count)
        writer.zeros(Self.size)
        writer.bytes(payload)
        let bytes = writer.finish()
        stamp(on: bytes)
        return bytes
    }
}

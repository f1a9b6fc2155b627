public import Bytes
public import Model

/// The journal's copy of consecutive record batches that were appended to one segment of one log.
public struct JournalEntry: Hashable, Sendable {
    /// Identifies the partition log whose batches a journal entry contains.
    public struct Source: Hashable, Sendable {
        /// The ID in the log's manifest file. The ID identifies the log even after its directory was renamed.
        public var logID: UUID
        /// The log's generation at the time when the entry was written. Replay ignores the entries that were written
        /// before the log's latest truncation.
        public var generation: Int64
        public var topicID: TopicID
        public var partition: TopicPartition

        public init(logID: UUID, generation: Int64, topicID: TopicID, partition: TopicPartition) {
            self.logID = logID
            self.generation = generation
            self.topicID = topicID
            self.partition = partition
        }
    }

    public var source: Source
    /// The base offset of the segment to which the entry's record batches were appended.
    public var segment: Offset
    /// The byte position in the segment file at which this entry's batches start.
    public var position: Int
    /// The offsets of the batches.
    public var offsets: Range<Offset>
    /// The batches, exactly as they are in the segment file.
    public var batches: SharedBytes

    public init(
        source: Source, segment: Offset, position: Int, offsets: Range<Offset>, batches: SharedBytes
    ) {
        self.source = source
        self.segment = segment
        self.position = position
        self.offsets = offsets
        self.batches = batches
    }

    /// The byte position in the segment file at which this entry's batches end.
    public var endPosition: Int { position + batches.count }

    // MARK: Encoding

    /// The encoded size in bytes of a journal entry without its topic name and its record batches.
    private static let fixedSize = 78

    /// Returns the number of bytes that precede the batches in an encoded entry of `partition`.
    public static func headerSize(for partition: TopicPartition) -> Int {
        fixedSize + partition.topic.utf8.count
    }

    /// The number of bytes that `encode` writes.
    public var encodedSize: Int { Self.headerSize(for: source.partition) + batches.count }

    public func encode(to writer: inout ByteWriter) {
        writer.integer(source.logID.high)
        writer.integer(source.logID.low)
        writer.integer(source.generation)
        writer.integer(source.topicID.uuid.high)
        writer.integer(source.topicID.uuid.low)
        writer.integer(source.partition.partition)
        writer.integer(UInt16(source.partition.topic.utf8.count))
        writer.utf8(source.partition.topic.text)
        writer.integer(segment.rawValue)
        writer.integer(UInt32(position))
        writer.integer(offsets.lowerBound.rawValue)
        writer.integer(offsets.upperBound.rawValue)
        writer.integer(UInt32(batches.count))
        writer.bytes(batches)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let logID = UUID(high: try reader.integer(), low: try reader.integer())
        let generation: Int64 = try reader.integer()
        let topicID = TopicID(UUID(high: try reader.integer(), low: try reader.integer()))
        let index: Int32 = try reader.integer()
        let nameLength: UInt16 = try reader.integer()
        let topic = try reader.string(Int(nameLength))
        // Reject names that are unsafe in a path, because replay builds file paths from the partition's name.
        guard index >= 0, !topic.isEmpty, !topic.utf8.contains(UInt8(ascii: "/")) else {
            throw .invalidValue("partition")
        }
        source = Source(
            logID: logID, generation: generation, topicID: topicID,
            partition: TopicPartition(Identifier(topic), index))
        segment = Offset(try reader.integer())
        position = Int(try reader.integer() as UInt32)
        let (start, end) = (Offset(try reader.integer()), Offset(try reader.integer()))
        guard segment >= .zero, segment <= start, start < end else {
            throw .invalidValue("offsets")
        }
        offsets = start..<end
        batches = try reader.bytes(Int(try reader.integer() as UInt32))
    }
}

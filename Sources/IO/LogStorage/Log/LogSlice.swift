public import Bytes
public import LogDirectories
public import Model
public import Ports

/// A log offset with its segment and byte position (Kafka's `LogOffsetMetadata`). Two positions in the same segment
/// give the number of bytes between them.
public struct LogPosition: Hashable, Sendable {
    public let offset: Offset
    public let segmentBaseOffset: Offset
    /// The byte position from the start of the segment file.
    public let position: Int
}

/// A byte range of a segment file that contains complete batches. It is the record data of a fetch response.
///
/// The slice keeps the file open, so it can be sent after the segment is deleted. After a truncation its bytes may be
/// missing or overwritten, and the sender gets a short read.
public struct LogSlice: Sendable {
    /// The position of the first batch. Its base offset may be below the fetch offset; consumers skip those records.
    public let start: LogPosition
    /// The exclusive upper bound of the offsets in the slice.
    public let end: Offset
    /// The size of the slice in bytes, or 0 if there is nothing to read.
    public let count: Int
    /// The contents of the segment, including its tail, or nil if the slice is empty.
    public let file: (any File)?
    /// True if the byte position of `start` came from a cache, so that the read has not checked the first batch's base
    /// offset. `ReadCheck` then treats a base offset below `start.offset` as corruption.
    var isStartCached = false

    public var isEmpty: Bool { count == 0 }

    /// True if some of the slice's batches were in the tail at the time of the read.
    public var reachesTail: Bool { file is SegmentSnapshot }

    /// Returns this slice of the log as chunks to send in a response. The bytes that are already in the segment file
    /// become one file region. The batches of the tail follow as further chunks.
    ///
    /// - Parameter check: The verifier for the bytes of the file region.
    public func outgoingChunks(_ check: @autoclosure () -> FileRegionVerifier?) -> [OutgoingChunk] {
        guard let file, count > 0 else { return [] }
        let (begin, end) = (start.position, start.position + count)
        guard let snapshot = file as? SegmentSnapshot else {
            return [.file(file, offset: Int64(begin), count: count, check: check())]
        }
        let written = min(max(begin, snapshot.writer.writtenEnd), end)
        let pieces = snapshot.tail.pieces(in: written..<end).map(OutgoingChunk.bytes)
        guard written > begin else { return pieces }
        let region = OutgoingChunk.file(
            snapshot.writer.file, offset: Int64(begin), count: written - begin, check: check())
        return [region] + pieces
    }

    /// Reads the slice into memory. May block on disk I/O.
    public func load() throws(LogError) -> SharedBytes {
        guard let file, count > 0 else { return .empty }
        return try file.readExactly(at: Int64(start.position), count: count)
    }

    /// Records that the first `count` bytes of the slice were loaded and their CRCs verified.
    public func markVerified(_ count: Int) {
        let begin = Int64(start.position)
        file?.markVerified(begin..<begin + Int64(count))
    }
}

internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import Records

/// A writer for the `.cleaned` files of one segment and its indexes, which a `SegmentSwap` later installs.
struct ReplacementSegment {
    /// The default of `index.interval.bytes`. Any interval gives a valid index.
    private static let indexIntervalBytes = 4096
    private static let writeBytes = 1 << 20

    let baseOffset: Offset
    private(set) var nextOffset: Offset
    private(set) var size = 0

    private let swap: SegmentSwap
    private let file: any File
    private var unwritten: [SharedBytes] = []
    private var writtenSize = 0
    private var offsetIndex: [UInt8] = []
    private var timeIndex: [UInt8] = []
    private var indexedPosition = 0
    private var indexedTimestamp = Timestamp.none
    private var largest: (timestamp: Timestamp, offset: Offset)

    var path: String { file.path }

    init(at baseOffset: Offset, for swap: SegmentSwap) throws(FileError) {
        (self.baseOffset, nextOffset, self.swap) = (baseOffset, baseOffset, swap)
        largest = (.none, baseOffset)
        file = try swap.create(SegmentFileName(baseOffset, .log))
    }

    /// Returns true if the indexes of a segment that starts at `baseOffset` can store the offsets of `batch`.
    static func canIndex(_ batch: RecordBatchView, from baseOffset: Offset) -> Bool {
        batch.lastOffset - baseOffset <= Int64(Int32.max)
    }

    mutating func append(_ batch: RecordBatchView) throws(FileError) {
        if batch.maxTimestamp > largest.timestamp {
            largest = (batch.maxTimestamp, batch.lastOffset)
        }
        if size - indexedPosition > Self.indexIntervalBytes {
            offsetIndex += Self.encoded(Int32(batch.lastOffset - baseOffset))
            offsetIndex += Self.encoded(Int32(size))
            indexedPosition = size
            indexLargestTimestamp()
        }
        unwritten.append(batch.bytes)
        size += batch.sizeInBytes
        nextOffset = batch.nextOffset
        if size - writtenSize >= Self.writeBytes { try write() }
    }

    /// Writes the remaining batches and the indexes, and syncs all files.
    ///
    /// - Parameter transactionIndex: The contents of the transaction index. An empty index gets no file.
    /// - Parameter beforeSync: Receives the path of the segment file after its last write.
    mutating func finish(
        transactionIndex: SharedBytes, beforeSync: (String) throws(FileError) -> Void
    ) throws(FileError) {
        try write()
        try beforeSync(path)
        try file.sync()
        file.close()
        indexLargestTimestamp()
        try store(SharedBytes(offsetIndex), as: .offsetIndex)
        try store(SharedBytes(timeIndex), as: .timeIndex)
        if !transactionIndex.isEmpty { try store(transactionIndex, as: .transactionIndex) }
    }

    private mutating func indexLargestTimestamp() {
        guard largest.timestamp > indexedTimestamp else { return }
        timeIndex += Self.encoded(largest.timestamp.rawValue)
        timeIndex += Self.encoded(Int32(largest.offset - baseOffset))
        indexedTimestamp = largest.timestamp
    }

    private mutating func write() throws(FileError) {
        guard !unwritten.isEmpty else { return }
        try file.write([SharedBytes(joining: unwritten)], at: Int64(writtenSize))
        (unwritten, writtenSize) = ([], size)
    }

    private func store(_ bytes: SharedBytes, as kind: SegmentFileKind) throws(FileError) {
        let index = try swap.create(SegmentFileName(baseOffset, kind))
        defer { index.close() }
        if !bytes.isEmpty { try index.write([bytes], at: 0) }
        try index.sync()
    }

    private static func encoded(_ value: some FixedWidthInteger) -> [UInt8] {
        var writer = ByteWriter(capacity: 8)
        writer.integer(value)
        return writer.finish().array
    }
}

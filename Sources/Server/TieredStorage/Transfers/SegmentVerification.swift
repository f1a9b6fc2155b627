internal import Bytes
internal import Model
internal import Ports
internal import Records

/// A pass over a local segment before its upload. It verifies every batch, because the remote segment will become the
/// only copy. It also builds the offset index and the time index, so that they are known to match the batches.
struct SegmentVerification: Sendable {
    enum Failure: Error {
        case file(FileError)
        /// The batch that should contain this offset is invalid.
        case corrupt(at: Offset, reason: String)
    }

    /// The number of bytes that one step reads, unless a batch is larger.
    private static let stepBytes = 1 << 20

    private let path: String
    private let offsets: Range<Offset>
    private let size: Int
    private let indexInterval: Int
    /// The segment file, which the first step opens.
    private(set) var file: (any File)?
    private(set) var position = 0
    private(set) var offsetIndex: [UInt8] = []
    private(set) var timeIndex: [UInt8] = []
    private var nextOffset: Offset
    private var indexedPosition = 0
    private var indexedTimestamp = Timestamp.none
    private var newest = (timestamp: Timestamp.none, offset: Offset.none)

    init(path: String, offsets: Range<Offset>, size: Int, indexInterval: Int) {
        (self.path, self.offsets, self.size) = (path, offsets, size)
        (self.indexInterval, nextOffset) = (indexInterval, offsets.lowerBound)
    }

    var isComplete: Bool { position == size }

    /// Verifies the next batches. Blocks on disk I/O.
    mutating func step(on fileSystem: any FileSystem) throws(Failure) {
        var bytes = try read(count: Self.stepBytes, on: fileSystem)
        let start = position
        let firstSize = try checking { () throws(RecordBatchError) in
            try RecordBatchHeader(bytes).sizeInBytes
        }
        if firstSize > bytes.count { bytes = try read(count: firstSize, on: fileSystem) }
        var batches = RecordBatchSequence(bytes)
        while let batch = try checking({ () throws(RecordBatchError) in try batches.next() }) {
            try checking { () throws(RecordBatchError) in try batch.checkCRC() }
            guard batch.baseOffset >= nextOffset, batch.nextOffset <= offsets.upperBound else {
                throw .corrupt(at: nextOffset, reason: "the offsets are out of order")
            }
            add(batch.header)
        }
        guard position > start else {
            throw .corrupt(at: nextOffset, reason: "a batch is truncated")
        }
        if isComplete { addTimeEntry() }
    }

    private mutating func read(count: Int, on fileSystem: any FileSystem) throws(Failure)
        -> SharedBytes
    {
        do throws(FileError) {
            if file == nil { file = try fileSystem.open(path, .read) }
            return try file?.read(at: Int64(position), count: min(count, size - position)) ?? .empty
        } catch {
            throw .file(error)
        }
    }

    private func checking<Value>(_ body: () throws(RecordBatchError) -> Value) throws(Failure)
        -> Value
    {
        do throws(RecordBatchError) {
            return try body()
        } catch {
            throw .corrupt(at: nextOffset, reason: "\(error)")
        }
    }

    private mutating func add(_ batch: RecordBatchHeader) {
        if batch.maxTimestamp > newest.timestamp { newest = (batch.maxTimestamp, batch.lastOffset) }
        if position - indexedPosition > indexInterval,
            let relative = Int32(exactly: batch.lastOffset - offsets.lowerBound)
        {
            offsetIndex += Self.encoded(relative) + Self.encoded(Int32(position))
            addTimeEntry()
            indexedPosition = position
        }
        position += batch.sizeInBytes
        nextOffset = batch.nextOffset
    }

    private mutating func addTimeEntry() {
        guard newest.timestamp > indexedTimestamp,
            let relative = Int32(exactly: newest.offset - offsets.lowerBound)
        else { return }
        timeIndex += Self.encoded(newest.timestamp.rawValue) + Self.encoded(relative)
        indexedTimestamp = newest.timestamp
    }

    private static func encoded(_ value: some FixedWidthInteger) -> [UInt8] {
        var writer = ByteWriter(capacity: 8)
        writer.integer(value)
        return writer.finish().array
    }
}

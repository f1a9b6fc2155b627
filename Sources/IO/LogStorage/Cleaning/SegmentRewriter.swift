internal import Bytes
internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import ProducerState
internal import Records

/// A writer for one compacted segment. It writes `.cleaned` files in the directory of the source segments.
struct SegmentRewriter: Sendable {
    static let cleanedSuffix = ".cleaned"
    /// The number of bytes that are buffered before a write.
    private static let writeSize = 256 << 10

    private(set) var segmentInfo: SealedSegmentInfo
    private let fileSystem: any FileSystem
    private let directory: String
    private let file: any File
    private let indexInterval: Int
    private var offsetIndex: OffsetIndex
    private var timeIndex: TimeIndex
    private var bytesSinceIndexEntry = 0
    private var waiting: [SharedBytes] = []
    private var waitingBytes = 0
    private var written = 0

    init(
        at base: Offset, next: Offset, in directory: String, indexInterval: Int,
        on fileSystem: any FileSystem
    ) throws(LogError) {
        func path(_ kind: SegmentFileKind) -> String {
            Self.path(base, kind, in: directory, Self.cleanedSuffix)
        }
        segmentInfo = SealedSegmentInfo(at: base, next: next)
        self.fileSystem = fileSystem
        self.directory = directory
        self.indexInterval = indexInterval
        // The previous group may still be named `.swap` on disk. A restart would discard it if it also found a
        // `.cleaned` file, so its renames must be durable first.
        try onDisk { () throws(FileError) in try fileSystem.syncDirectory(directory) }
        for kind in Self.kinds { try Self.remove(path(kind), on: fileSystem) }
        file = try onDisk { () throws(FileError) in try fileSystem.open(path(.log), .replace) }
        offsetIndex = OffsetIndex(baseOffset: base, path: path(.offsetIndex), on: fileSystem)
        timeIndex = TimeIndex(baseOffset: base, path: path(.timeIndex), on: fileSystem)
    }

    /// The file kinds of a segment. The log file comes last, because the indexes are only valid once it exists.
    static let kinds: [SegmentFileKind] = [.transactionIndex, .timeIndex, .offsetIndex, .log]

    static func path(
        _ base: Offset, _ kind: SegmentFileKind, in directory: String, _ suffix: String
    ) -> String {
        PathName.join(directory, SegmentFileName(base, kind).description + suffix)
    }

    static func remove(_ path: String, on fileSystem: any FileSystem) throws(LogError) {
        do throws(FileError) {
            try fileSystem.remove(path)
        } catch {
            guard error.kind == .notFound else { throw .file(error) }
        }
    }

    /// Appends a batch to the segment.
    mutating func append(_ batch: RecordBatchView) throws(LogError) {
        let header = batch.header
        precondition(header.baseOffset >= segmentInfo.spans.end.offset, "batch offsets must ascend")
        precondition(
            header.nextOffset <= segmentInfo.nextOffset, "the batch must end within the segment")
        if header.maxTimestamp > segmentInfo.maxTimestamp {
            segmentInfo.maxTimestamp = header.maxTimestamp
            segmentInfo.offsetOfMaxTimestamp = header.lastOffset
        }
        if segmentInfo.size == 0 { segmentInfo.firstTimestamp = header.maxTimestamp }
        if bytesSinceIndexEntry > indexInterval {
            offsetIndex.append(offset: header.lastOffset, position: segmentInfo.size)
            timeIndex.append(segmentInfo.maxTimestamp, offset: segmentInfo.offsetOfMaxTimestamp)
            bytesSinceIndexEntry = 0
        }
        segmentInfo.size += header.sizeInBytes
        bytesSinceIndexEntry += header.sizeInBytes
        segmentInfo.spans.append(header)
        waiting.append(batch.bytes)
        waitingBytes += header.sizeInBytes
        if waitingBytes >= Self.writeSize { try write() }
    }

    private mutating func write() throws(LogError) {
        guard !waiting.isEmpty else { return }
        let (parts, end) = (waiting, Int64(written))
        try onDisk { () throws(FileError) in try file.write(parts, at: end) }
        written += waitingBytes
        waiting = []
        waitingBytes = 0
        if offsetIndex.pendingCount >= LogLimits.pendingIndexEntries {
            try offsetIndex.write()
            try timeIndex.write()
        }
    }

    /// Writes the buffered batches and the indexes, including a transaction index for `aborted`, then syncs and closes
    /// the files.
    mutating func finish(aborted: [AbortedTransaction]) throws(LogError) {
        try write()
        timeIndex.append(segmentInfo.maxTimestamp, offset: segmentInfo.offsetOfMaxTimestamp)
        var files = [file, try offsetIndex.seal(), try timeIndex.seal()]
        if !aborted.isEmpty {
            var index = TransactionIndex(
                path: Self.path(
                    segmentInfo.baseOffset, .transactionIndex, in: directory, Self.cleanedSuffix),
                on: fileSystem, isNew: true)
            for transaction in aborted { try index.append(transaction) }
            if let written = try index.write() { files.append(written) }
        }
        segmentInfo.aborted = aborted
        segmentInfo.spans.setAborted(aborted)
        segmentInfo.offsetEntries = offsetIndex.count
        segmentInfo.lastOffsetEntry = offsetIndex.last
        segmentInfo.timeEntries = timeIndex.count
        segmentInfo.lastTimeEntry = timeIndex.last
        for one in files { try onDisk { () throws(FileError) in try one.sync() } }
        for one in files { one.close() }
    }
}

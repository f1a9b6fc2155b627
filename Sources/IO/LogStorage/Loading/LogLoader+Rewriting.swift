internal import Bytes
internal import Model
internal import Ports
internal import Records

// The rule for the bytes that a process inherits from its predecessor (docs/design/storage.md): only a successful sync
// of bytes that this process has written proves that they are durable.
//
// When a sync fails, Linux keeps the pages in the page cache and marks them clean. After a restart without a reboot,
// reads return these pages, and a sync succeeds without writing them. Recovery cannot know whether a sync has failed.
// Recovery therefore rewrites all bytes that no earlier sync is known to have covered, and the log's first flush syncs
// these bytes.

/// The writer with which recovery writes a segment's valid batches again, at the same position in the file. It rewrites
/// only the batches that no successful sync is known to have covered, so that the next sync makes them durable.
///
/// The writer writes the same bytes that the `LogScanner` has verified. A second read could return other bytes, because
/// the kernel may evict a clean page at any time.
struct BatchRewriter {
    private let file: any File
    private let provenEnd: Offset
    /// The adjacent batches that wait to be written.
    private var batches: [SharedBytes] = []
    /// The byte range of `batches` in the file.
    private var range = 0..<0

    init(_ file: any File, provenEnd: Offset) {
        self.file = file
        self.provenEnd = provenEnd
    }

    /// Queues the batch at `position` to be rewritten. If other batches are already queued, this batch must directly
    /// follow them in the file.
    mutating func add(_ batch: RecordBatchView, at position: Int) throws(LogError) {
        guard batch.nextOffset > provenEnd else { return }
        range = (batches.isEmpty ? position : range.lowerBound)..<position + batch.sizeInBytes
        batches.append(batch.bytes)
        if range.count >= LogLimits.scanWindow { try write() }
    }

    /// Writes the added batches.
    mutating func write() throws(LogError) {
        guard !batches.isEmpty else { return }
        try onDisk { () throws(FileError) in try file.write(batches, at: Int64(range.lowerBound)) }
        batches.removeAll(keepingCapacity: true)
    }
}

extension LogLoader {
    /// Rewrites the log's files, other than its segments, whose last sync may have failed. Files that describe only
    /// offsets below `recoveryPoint` are skipped, because a completed checkpoint has synced them.
    ///
    /// The transaction indexes need no rewrite, because recovery rebuilds their entries above the recovery point. The
    /// offset index and the time index of the active segment never count as durable.
    func rewriteUnprovenFiles(_ examined: [Examined], recoveryPoint: Offset) throws(LogError) {
        guard !history.wasCleanShutdown else { return }
        local.manifest.requireRewriteOfHead()
        // A log without a recovery point may never have synced its `partition.metadata` file, so rewrite that file. The
        // file need not stay open, because the log's first flush syncs the file by its path.
        if recoveryPoint == .zero { try rewrite(PartitionMetadataFile.name) }
        var names: [String] = []
        let end = examined.last?.scan.end.offset ?? .zero
        let epochs = end > recoveryPoint ? try readEpochCheckpoint()?.entries : nil
        if epochs?.last?.startOffset ?? .none >= recoveryPoint {
            names.append(LeaderEpochFile.name)
        }
        for item in examined where item.scannedFrom != nil {
            let base = item.task.baseOffset
            // Rewrite the producer snapshot at the segment's base offset. Once the earlier segments are deleted, that
            // snapshot is the only source of their producer state.
            if base >= recoveryPoint, log.snapshots.contains(base) {
                names.append(SegmentFileName(base, .producerSnapshot).description)
            }
            guard item.task.nextSegment != nil else { continue }
            // These rewritten index files need no sync here. The loader seals this segment again, and the log's first
            // flush then syncs the segment's indexes.
            try rewrite(SegmentFileName(base, .offsetIndex).description)
            try rewrite(SegmentFileName(base, .timeIndex).description)
        }
        for name in names { try addToFirstFlush(try rewrite(name)) }
    }

    /// Reads a small file in the log's directory and writes the same bytes back, so that the next sync writes them to
    /// disk. Returns the open file, or nil if the file is missing or empty.
    @discardableResult
    private func rewrite(_ name: String) throws(LogError) -> (any File)? {
        let path = PathName.join(log.directory, name)
        guard let bytes = try AtomicFile(fileSystem: fileSystem, path: path).read(), !bytes.isEmpty
        else { return nil }
        return try onDisk { () throws(FileError) in
            let file = try fileSystem.open(path, .readWrite)
            try file.write([bytes], at: 0)
            return file
        }
    }

    /// Adds a file to the log's first flush, or syncs the file at once if file descriptors are scarce.
    private func addToFirstFlush(_ file: (any File)?) throws(LogError) {
        guard let file else { return }
        guard fileSystem.descriptorPressure > .ample else {
            return log.flushState.addUnsynced([file], upTo: .zero)
        }
        try syncing { () throws(FileError) in try file.sync() }
    }
}

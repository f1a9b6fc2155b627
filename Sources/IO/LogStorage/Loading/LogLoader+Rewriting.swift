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

/// The writer that log recovery uses for valid batches that may never have been synced to disk. It writes each such
/// batch again at the same position in the segment file, so that the next sync makes the batch durable.
///
/// The writer uses the bytes that the `LogScanner` has verified, and does not read the file again. A second read could
/// return different bytes, because the kernel may evict a clean page from the page cache at any time.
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

    /// Writes the batches that `add` has collected back to their original position in the segment file.
    mutating func write() throws(LogError) {
        guard !batches.isEmpty else { return }
        try onDisk { () throws(FileError) in try file.write(batches, at: Int64(range.lowerBound)) }
        batches.removeAll(keepingCapacity: true)
    }
}

extension LogLoader {
    /// Rewrites the log's auxiliary files, such as the leader epoch checkpoint, because their last sync may have
    /// failed. The method does not rewrite the segments. It also skips these files:
    ///
    /// - Files that describe only offsets below `recoveryPoint`, because a completed checkpoint has synced them.
    /// - The transaction indexes, because recovery rebuilds their entries above the recovery point.
    /// - The offset index and the time index of the active segment, because the log never assumes that they are
    ///   durable.
    func rewriteUnprovenFiles(_ examined: [Examined], recoveryPoint: Offset) throws(LogError) {
        guard !history.wasCleanShutdown else { return }
        local.manifest.requireRewriteOfHead()
        // If the log has no recovery point, its `partition.metadata` file may never have been synced. Rewrite the file,
        // so that the next sync writes it to disk. The log's first flush reopens the file to sync it, so the file need
        // not stay open here.
        if recoveryPoint == .zero { try rewrite(PartitionMetadataFile.name) }
        var names: [String] = []
        let end = examined.last?.scan.end.offset ?? .zero
        let epochs = end > recoveryPoint ? try readEpochCheckpoint()?.entries : nil
        if epochs?.last?.startOffset ?? .none >= recoveryPoint {
            names.append(LeaderEpochFile.name)
        }
        for item in examined where item.scannedFrom != nil {
            let base = item.task.baseOffset
            // The producer snapshot at the segment's base offset may not have reached the disk, so rewrite and sync it.
            // Once the earlier segments are deleted, their producer state exists only in that snapshot.
            if base >= recoveryPoint, log.snapshots.contains(base) {
                names.append(SegmentFileName(base, .producerSnapshot).description)
            }
            guard item.task.nextSegment != nil else { continue }
            // The two index files need no sync here. The loader later seals this segment again, which adds both files
            // to the log's first flush.
            try rewrite(SegmentFileName(base, .offsetIndex).description)
            try rewrite(SegmentFileName(base, .timeIndex).description)
        }
        for name in names { try addToFirstFlush(try rewrite(name)) }
    }

    /// Overwrites a small file in the log's directory with its own content. After a failed sync, Linux marks the file's
    /// cached pages as clean although they may not be on disk. Overwriting makes the pages dirty again, so that the
    /// next sync writes them. Returns the open file, or nil if the file is missing or empty.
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

    /// Registers `file` so that the log's first flush after loading will sync the file. The file stays open until that
    /// flush. If file descriptors are scarce, this method therefore syncs the file immediately instead.
    private func addToFirstFlush(_ file: (any File)?) throws(LogError) {
        guard let file else { return }
        guard fileSystem.descriptorPressure > .ample else {
            return log.flushState.addUnsynced([file], upTo: .zero)
        }
        try syncing { () throws(FileError) in try file.sync() }
    }
}

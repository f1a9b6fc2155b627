internal import Bytes
internal import LogDirectories
internal import LogIntegrity
internal import Model
internal import Ports
internal import Records

// Log recovery rewrites all bytes that are not known to be synced, and the log's first flush then syncs these bytes
// (docs/design/storage.md).
//
// A sync without the rewrite would not be enough. Suppose that a sync failed before the broker restarted. Linux keeps
// the unwritten pages in the page cache, but marks them clean. After the restart, the broker can read these pages, and
// a new sync succeeds without writing them to disk. Recovery cannot detect that this has happened.

/// Rewrites the valid batches that log recovery has found and that may not be on disk yet. Each batch is written to its
/// existing position in the segment file, so that the next sync makes the batch durable.
///
/// The rewriter writes the bytes that `LogScanner` has already read and verified. Reading the file again would be
/// unsafe: the verified bytes may exist only in the page cache, and after an eviction a read would return different
/// bytes from the disk.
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

    /// Queues `batch` to be written again, unchanged, at its `position` in the segment file. Skips the batch if it is
    /// known to be synced to disk. If other batches are already queued, `batch` must directly follow them in the file.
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
    /// Rewrites the log's auxiliary files, such as the leader epoch checkpoint, after an unclean shutdown. A sync of
    /// these files may have failed before the shutdown, so their contents may exist only in the page cache.
    ///
    /// The method skips the segments, and also these files:
    ///
    /// - Files that describe only offsets below `recoveryPoint`. A completed checkpoint has synced these files.
    /// - The transaction indexes. Recovery rebuilds their entries above the recovery point.
    /// - The offset index and the time index of the active segment. The log does not need these files to be durable.
    func rewriteUnprovenFiles(_ examined: [Examined], recoveryPoint: Offset) throws(LogError) {
        guard !history.wasCleanShutdown else { return }
        local.manifest.requireRewriteOfHead()
        // If the log has no recovery point, its `partition.metadata` file may not be on disk yet. After a failed sync,
        // the kernel can treat the file's pages as clean, so another sync alone would write nothing. Rewrite the file
        // to make its pages dirty again. The log's first flush will reopen and sync the file.
        if recoveryPoint == .zero { try rewrite(PartitionMetadataFile.name) }
        var names: [String] = []
        let end = examined.last?.scan.end.offset ?? .zero
        let epochs = end > recoveryPoint ? try readEpochCheckpoint()?.entries : nil
        if epochs?.last?.startOffset ?? .none >= recoveryPoint {
            names.append(LeaderEpochFile.name)
        }
        for item in examined where item.scannedFrom != nil {
            let base = item.task.baseOffset
            // Write the producer snapshot at this segment's base offset again and sync it, because it may not have
            // reached the disk. The snapshot must be durable: after the earlier segments are deleted, it is the only
            // source of the producer state at this offset.
            if base >= recoveryPoint, log.snapshots.contains(base) {
                names.append(SegmentFileName(base, .producerSnapshot).description)
            }
            guard item.task.nextSegment != nil else { continue }
            // Do not schedule a sync of the two index files here. A later step of loading makes this segment read-only,
            // and that step schedules the sync of both files.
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

    /// Ensures that `file` gets synced. Normally, the log keeps the file open and syncs it in the first flush after
    /// loading. If file descriptors are scarce, this method syncs the file immediately, so that the file need not stay
    /// open.
    private func addToFirstFlush(_ file: (any File)?) throws(LogError) {
        guard let file else { return }
        guard fileSystem.descriptorPressure > .ample else {
            return log.flushState.addUnsynced([file], upTo: .zero)
        }
        try syncing { () throws(FileError) in try file.sync() }
    }
}

public import LogDirectories
public import Model
internal import Ports
internal import Records

/// Describing the records that a truncation removes, and moving whole segments into a set-aside entry.
extension PartitionLog {
    /// Returns the files that `truncate(to: offset)` would remove records from, or nil if it would remove none.
    public func tail(from offset: Offset) throws(LogError) -> LogTail? {
        try checkOpen()
        guard offset < logEndOffset else { return nil }
        guard offset >= segments[0].baseOffset else { return wholeLog }
        // Write the segment's tail to the segment file first. The records will later be copied directly from that file,
        // so the copy would otherwise lack the tail's batches.
        try writeTail()
        let index = segmentIndex(for: offset)
        let segment = segments[index]
        let position = try segment.position(of: offset)
        var start = offset
        if position < segment.size, let header = try segment.header(at: position) {
            start = max(min(offset, header.baseOffset), segment.baseOffset)
        }
        return tail(
            start..<logEndOffset, copying: position..<segment.size, of: segment,
            moving: segments[(index + 1)...].filter { $0.size > 0 })
    }

    /// The files that `truncateFully` would remove records from, or nil if the log has no records.
    public var wholeLog: LogTail? {
        guard logStartOffset < logEndOffset else { return nil }
        return tail(
            segments[0].baseOffset..<logEndOffset, copying: 0..<0, of: segments[0],
            moving: segments.filter { $0.size > 0 })
    }

    func tail(
        _ offsets: Range<Offset>, copying bytes: Range<Int>, of segment: Segment, moving: [Segment]
    ) -> LogTail? {
        guard !bytes.isEmpty || !moving.isEmpty else { return nil }
        let part = LogTail.FilePart(
            path: segment.path(.log), bytes: bytes,
            name: SegmentFileName(offsets.lowerBound, .log).description)
        return LogTail(
            offsets: offsets, parts: bytes.isEmpty ? [] : [part],
            wholeSegments: moving.map { $0.path(.log) })
    }

    /// Renames a segment's `.log` file into a set-aside entry, if the entry has reserved a file name for it. Without
    /// that name, the segment is empty or an operator has already discarded the entry.
    func moveLogFile(of segment: Segment, to destination: String?) throws(LogError) {
        guard let destination else { return }
        let source = segment.path(.log)
        let target = PathName.join(destination, PathName.name(of: source))
        guard segment.isOnDisk, fileSystem.exists(target) else { return }
        do throws(FileError) {
            try fileSystem.rename(source, to: target)
        } catch {
            // The truncation cannot be retried after it has removed some segments, so no error is temporary.
            guard error.kind == .notFound else { throw .file(error.asSyncFailure) }
        }
    }

    /// Makes the renames into a set-aside entry durable. This must precede the sync of the log's own directory.
    func syncDestination(_ destination: String?) throws(LogError) {
        guard let destination else { return }
        do throws(FileError) {
            try fileSystem.syncDirectory(destination)
        } catch {
            guard error.kind == .notFound else { throw .file(error.asSyncFailure) }
        }
    }
}

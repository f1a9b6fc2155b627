internal import Bytes
public import LogDirectories
internal import LogIntegrity
public import Model
internal import Ports
public import Records

extension RecordBatchHeader {
    /// Returns true if both batches have the same offsets and the same CRC, and false if they have different records at
    /// the same offset.
    ///
    /// Returns nil if the batches cannot be compared, because they share no offset or because compaction has changed
    /// either batch. Replicas compact their logs independently, so a difference after compaction proves nothing.
    public func hasSameRecords(as other: RecordBatchHeader) -> Bool? {
        guard hasAllRecords, other.hasAllRecords, baseOffset <= other.lastOffset,
            other.baseOffset <= lastOffset
        else { return nil }
        return baseOffset == other.baseOffset && sizeInBytes == other.sizeInBytes
            && crc == other.crc
    }
}

/// A replica's local batches in a range of offsets, which can be compared with a remote segment
/// (docs/design/tiered-storage.md). Any thread can run the comparison, which blocks on disk I/O.
///
/// A corrupt local batch never counts as a difference, because the remote segment may be the only intact copy of that
/// batch. If a local batch header is corrupt, the comparison skips the rest of that local segment file.
public struct LocalCopy: Sendable {
    fileprivate struct SegmentFile: Sendable {
        var scanner: BatchScanner
        var verifier: SpanVerifier
    }

    fileprivate let offsets: Range<Offset>
    /// The local segment files that still have batches to compare with the remote segment, in ascending offset order.
    fileprivate var files: ArraySlice<SegmentFile>

    /// Compares the next batch of the remote segment with the local batches at the same offsets. The caller must pass
    /// the remote batches in ascending order.
    ///
    /// - Returns: The first offset at which the local records differ from `remote`, or nil if no difference was found.
    public mutating func findDifference(from remote: RecordBatchHeader) throws(LogError) -> Offset?
    {
        while let index = files.indices.first {
            var verifier = files[index].verifier
            guard let local = try files[index].scanner.header(), verifier.accepts(local) else {
                files.removeFirst()
                continue
            }
            // Ignore local control batches. Recovery may have replaced corrupt local records with abort markers, which
            // the remote segment does not have.
            if local.hasSameRecords(as: remote) == false, !local.isControl,
                offsets.overlaps(local.baseOffset..<local.nextOffset),
                try files[index].scanner.batch(local).isCRCValid()
            {
                return max(local.baseOffset, remote.baseOffset)
            }
            guard local.lastOffset <= remote.lastOffset else { break }
            files[index].scanner.skip(local)
            files[index].verifier = verifier
        }
        return nil
    }
}

extension PartitionLog {
    /// Returns a reader that compares the local batches at `offsets` with a remote segment. The reader keeps the files
    /// of the local segments open.
    public func localCopy(of offsets: Range<Offset>) throws(LogError) -> LocalCopy {
        try checkOpen()
        var files: [LocalCopy.SegmentFile] = []
        for segment in segments where segment.size > 0 && segment.offsets.overlaps(offsets) {
            let scanner = BatchScanner(
                try segment.file(), from: 0, to: segment.size, window: LogLimits.scanWindow)
            files.append(.init(scanner: scanner, verifier: SpanVerifier(segment.spans)))
        }
        return LocalCopy(offsets: offsets, files: files[...])
    }

    /// Returns the header of the first batch that ends at or above `offset`, or nil if that batch is missing or
    /// corrupt. Blocks briefly on disk I/O.
    public func intactHeader(at offset: Offset) throws(LogError) -> RecordBatchHeader? {
        do throws(LogError) {
            let slice = try read(from: offset, upTo: logEndOffset, maxBytes: 1, minOneBatch: true)
            guard let file = slice.file else { return nil }
            let start = slice.start.position
            var scanner = BatchScanner(file, from: start, to: start + slice.count, window: 0)
            guard let header = try scanner.header() else { return nil }
            return try scanner.batch(header).isCRCValid() ? header : nil
        } catch .missingRecords, .corruptBatch {
            return nil
        } catch {
            throw error
        }
    }
}

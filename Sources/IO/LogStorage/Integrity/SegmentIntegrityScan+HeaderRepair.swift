internal import Model
internal import Ports
internal import Records

extension SegmentIntegrityScan {
    private typealias Patch = BatchHeaderRepair.Patch
    /// Tries to repair the header of the segment's first corrupt batch, directly in the segment file. Returns true
    /// after a repair. Blocks on disk I/O.
    ///
    /// This method can repair only the header fields that the batch's CRC does not cover, such as the base offset. The
    /// rest of the batch must pass the CRC check, and the field's correct value must be known. Use this repair as a
    /// last resort, when no other replica has the batch.
    public func repairHeader() throws(LogError) -> Bool {
        let (path, fileSystem) = (path, fileSystem)
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .readWrite) }
        defer { file.close() }
        guard try file.sizeOnDisk() >= Int64(size), let patch = try headerPatch(in: file),
            !patch.isGuess
        else {
            return false
        }
        try patch.write(to: file)
        return true
    }

    private func headerPatch(in file: any File) throws(LogError) -> Patch? {
        var scanner = BatchScanner(file, from: 0, to: size, window: Self.stepSize)
        let search = BatchSearch(file: file, end: size)
        var expected = baseOffset
        while let header = try scanner.header(), try scanner.batch(header).isCRCValid() {
            let bytes = scanner.position..<scanner.position + header.sizeInBytes
            let spanEpoch = spans.span(at: bytes.lowerBound)?.epoch
            if header.baseOffset != expected {
                // An unexpected base offset is either corrupt or follows a valid offset gap. Correct the base offset
                // only if one of these facts rules out a gap:
                //
                // - The log's manifest file lists these batches as having consecutive offsets.
                // - This batch fits exactly between the offsets of the previous batch and the following batch.
                let following = try search.header(at: bytes.upperBound)?.baseOffset ?? nextOffset
                if spanEpoch != nil || following - expected == Int64(header.lastOffsetDelta) + 1 {
                    return Patch(
                        bytes, at: RecordBatchHeader.FieldOffset.baseOffset, expected.rawValue)
                }
            } else if let epoch = spanEpoch, epoch != header.partitionLeaderEpoch {
                return Patch(
                    bytes, at: RecordBatchHeader.FieldOffset.partitionLeaderEpoch, epoch.rawValue)
            }
            expected = header.nextOffset
            scanner.skip(header)
        }
        return try BatchHeaderRepair(
            search: search, position: scanner.position, expectedOffset: expected
        ).patch()
    }
}

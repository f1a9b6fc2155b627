internal import Model
internal import Ports
internal import Records

extension SegmentIntegrityScan {
    private typealias Patch = BatchHeaderRepair.Patch
    /// Repairs a corrupt header field of the segment's first corrupt batch in place. Returns true after a repair.
    ///
    /// The CRC does not cover all header fields. A repair is possible only if the batch passes its CRC check, and the
    /// correct value of the field is known. This repair is the last resort if no other replica has the batch. Blocks on
    /// disk I/O.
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
                // The base offset differs from the expected offset, because of either corruption or a valid offset gap.
                // Correct the base offset only if a gap is impossible: the manifest lists these batches as consecutive,
                // or the base offset of the following batch leaves no space for a gap.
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

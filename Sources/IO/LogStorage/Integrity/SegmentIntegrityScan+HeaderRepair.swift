internal import Model
internal import Ports
internal import Records

extension SegmentIntegrityScan {
    /// Repairs the segment's first corrupt batch in place, if the damage is a flipped bit in its header. Returns true
    /// after a repair. This is the last resort for a partition that has no other replica. Blocks on disk I/O.
    public func repairHeader() throws(LogError) -> Bool {
        let (path, fileSystem) = (path, fileSystem)
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path, .readWrite) }
        defer { file.close() }
        guard try file.sizeOnDisk() >= Int64(size), let patch = try headerPatch(in: file) else {
            return false
        }
        try patch.write(to: file)
        return true
    }

    private func headerPatch(in file: any File) throws(LogError) -> BatchHeaderRepair.Patch? {
        var scanner = BatchScanner(file, from: 0, to: size, window: Self.stepSize)
        var preceding: [BatchHeaderRepair.VerifiedBatch] = []
        var expected = baseOffset
        while let header = try scanner.header(), header.baseOffset >= expected,
            header.nextOffset <= nextOffset, try scanner.batch(header).isCRCValid()
        {
            if header.baseOffset == expected, let epoch = epochs.epoch(at: expected),
                (epoch.rawValue ^ header.partitionLeaderEpoch.rawValue).nonzeroBitCount == 1
            {
                return BatchHeaderRepair.Patch(
                    scanner.position..<scanner.position + header.sizeInBytes,
                    at: RecordBatchHeader.FieldOffset.partitionLeaderEpoch, epoch.rawValue)
            }
            let batch = BatchHeaderRepair.VerifiedBatch(
                position: scanner.position, header: header, expectedOffset: expected)
            preceding = Array(preceding.suffix(1)) + [batch]
            expected = header.nextOffset
            scanner.skip(header)
        }
        guard scanner.position < size else { return nil }
        return try BatchHeaderRepair(
            search: BatchSearch(file: file, end: size), position: scanner.position,
            expectedOffset: expected,
            preceding: preceding, nextSegmentOffset: nextOffset
        ).patch()
    }
}

internal import LogDirectories
internal import Model
internal import Ports
internal import ProducerState
internal import Records

/// Segments that have lost batches, and the placeholders that stand for the lost offsets.
extension Segment {
    /// True if the segment has no files and is a placeholder for missing records.
    var isMissing: Bool { producersBeforeLoss != nil }

    var offsets: Range<Offset> { baseOffset..<nextOffset }

    /// The first offset of the oldest transaction that was open at the start of a placeholder, or else its base offset.
    var firstUndecidedOffset: Offset { producersBeforeLoss?.open.first?.firstOffset ?? baseOffset }

    /// Returns the size of the `.log` file, or nil if it was deleted. An open descriptor would not show the deletion.
    func sizeAtPath() throws(LogError) -> Int? {
        guard fileSystem.exists(path(.log)) else { return nil }
        let file = try onDisk { () throws(FileError) in try fileSystem.open(path(.log), .read) }
        return Int(try file.sizeOnDisk())
    }

    /// Returns the offset and the byte position after the last complete batch of a sealed segment. Returns nil if the
    /// end of the segment is corrupt, rather than intact or cut off.
    func findRecordsEnd() throws(LogError) -> (offset: Offset, position: Int)? {
        if let entry = offsetIndex.last, entry.position >= 0,
            try header(at: entry.position)?.lastOffset == entry.offset
        {
            return try findRecordsEnd(from: entry.position)
        }
        return try findRecordsEnd(from: 0)
    }

    private func findRecordsEnd(
        from start: Int
    ) throws(LogError) -> (offset: Offset, position: Int)? {
        let search = BatchSearch(file: try file(), end: size)
        var scanner = BatchScanner(
            search.file, from: start, to: size, window: LogLimits.replayWindow)
        var last: (position: Int, header: RecordBatchHeader)?
        var reached = baseOffset
        while let header = try scanner.header() {
            guard header.baseOffset >= reached, header.nextOffset <= nextOffset else { return nil }
            (last, reached) = ((scanner.position, header), header.nextOffset)
            scanner.skip(header)
        }
        let isWhole = scanner.position == size
        // The record count confirms the last offset of a batch. Otherwise the CRC must confirm it.
        if let last, !isWhole || !last.header.hasAllRecords {
            guard try search.validHeader(at: last.position) != nil else { return nil }
        }
        if !isWhole {
            // A corrupt length causes the same error as a file that ends within a batch.
            guard case .truncated? = scanner.batchError,
                try CorruptBatch(in: search, at: scanner.position, upTo: size)?.passesCRC != true,
                try search.firstValidBatch(from: scanner.position) == nil
            else { return nil }
        }
        return (reached, scanner.position)
    }

    /// Lowers the next offset of a sealed segment to `end`, and removes index entries of batches that no longer exist.
    func shorten(to end: Offset, _ settings: LogConfiguration) throws(LogError) {
        if max(offsetIndex.last?.offset ?? .none, timeIndex.last?.offset ?? .none) >= recordsEnd {
            let knownEnd = recordsEnd
            try rebuildIndexes(below: end, settings.indexIntervalBytes)
            recordsEnd = knownEnd
        }
        nextOffset = end
    }
}

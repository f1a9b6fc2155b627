internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import Records

/// The conversion of one segment's legacy messages to record batches. The segment's own batches stay byte-identical.
struct SegmentConversion {
    /// The result of converting a segment in memory.
    struct Summary {
        var messageCount = 0
        var oldBytes = 0
        var newBytes = 0
        /// The offset after the segment's last entry.
        var nextOffset: Offset
        /// The highest leader epoch in the log up to the end of the segment.
        var leaderEpoch: LeaderEpoch
    }

    private static let transactionEntryBytes = 34
    /// The position of the abort marker's offset in an entry of the transaction index.
    private static let markerOffsetPosition = 18

    let baseOffset: Offset
    /// The highest leader epoch in the earlier segments, or -1 if they have none.
    let precedingEpoch: LeaderEpoch
    let swap: SegmentSwap

    private var path: String { swap.path(SegmentFileName(baseOffset, .log)) }

    /// Verifies and converts all entries without writing a file.
    ///
    /// - Parameter start: The lowest offset that the first entry may have.
    func examine(from start: Offset) throws(LogError) -> Summary {
        _ = try abortedTransactions()
        return try forEachBatch(from: max(start, baseOffset)) { _ in }
    }

    /// Writes the replacement as `.cleaned` files, syncs them, and compares them with the segment. Returns the offsets
    /// of each new segment. The result has several segments if the batches exceed the limits of one.
    ///
    /// - Parameter copyTime: Gives the file at the second path the modification time of the file at the first path.
    func write(segmentBytesMax: Int, copyTime: (String, String) throws(FileError) -> Void)
        throws(LogError) -> [Range<Offset>]
    {
        let aborted = try abortedTransactions()
        var finished: [ReplacementSegment] = []
        var current = try onDisk { () throws(FileError) in
            try ReplacementSegment(at: baseOffset, for: swap)
        }
        func finishCurrent() throws(FileError) {
            let offsets = current.baseOffset..<current.nextOffset
            let entries = aborted.filter {
                offsets.contains(Offset($0.integer(at: Self.markerOffsetPosition)))
            }
            // Retention uses the modification time of a segment whose records have no timestamps.
            try current.finish(transactionIndex: SharedBytes(joining: entries)) {
                target throws(FileError) in try copyTime(path, target)
            }
            finished.append(current)
        }
        _ = try forEachBatch(from: baseOffset) { batch throws(FileError) in
            let isFull = current.size > 0 && current.size + batch.sizeInBytes > segmentBytesMax
            if isFull || !ReplacementSegment.canIndex(batch, from: current.baseOffset) {
                try finishCurrent()
                // Avoid an offset gap between two segments, which a broker could mistake for a lost segment.
                let isNear = ReplacementSegment.canIndex(batch, from: current.nextOffset)
                current = try ReplacementSegment(
                    at: isNear ? current.nextOffset : batch.baseOffset, for: swap)
            }
            try current.append(batch)
        }
        try onDisk { () throws(FileError) in try finishCurrent() }
        try compare(with: finished.map(\.path))
        return finished.map { $0.baseOffset..<$0.nextOffset }
    }

    /// Calls `body` with each batch of the converted segment.
    private func forEachBatch(
        from start: Offset, _ body: (RecordBatchView) throws(FileError) -> Void
    )
        throws(LogError) -> Summary
    {
        var reader = try SegmentEntryReader(path, on: swap.fileSystem)
        var summary = Summary(oldBytes: reader.size, nextOffset: start, leaderEpoch: precedingEpoch)
        while let entry = try reader.next() {
            let batches: [RecordBatchView]
            switch entry {
            case .batch(let batch): batches = [batch]
            case .message(let message):
                summary.messageCount += 1
                // A legacy message has no leader epoch, and normally gets -1. If a topic has returned to an old format,
                // the message gets the preceding epoch, because recovery treats a decreasing epoch as corruption.
                do throws(InvalidEntry) {
                    batches = try message.batches(leaderEpoch: summary.leaderEpoch)
                } catch {
                    throw reader.corruption(error.reason)
                }
            }
            for batch in batches {
                guard batch.baseOffset >= summary.nextOffset else {
                    throw reader.corruption("offset \(batch.baseOffset.rawValue) is out of order")
                }
                try onDisk { () throws(FileError) in try body(batch) }
                summary.newBytes += batch.sizeInBytes
                summary.nextOffset = batch.nextOffset
                summary.leaderEpoch = max(summary.leaderEpoch, batch.partitionLeaderEpoch)
            }
        }
        return summary
    }

    /// Returns the entries of the segment's transaction index. They have no byte positions, so they stay valid.
    private func abortedTransactions() throws(LogError) -> [SharedBytes] {
        let index = swap.path(SegmentFileName(baseOffset, .transactionIndex))
        let file = AtomicFile(fileSystem: swap.fileSystem, path: index)
        let bytes = try file.read(limit: Int(Int32.max)) ?? .empty
        guard bytes.count.isMultiple(of: Self.transactionEntryBytes) else {
            throw .corruptFile(path: index, reason: "the last entry is incomplete")
        }
        return stride(from: 0, to: bytes.count, by: Self.transactionEntryBytes).map {
            bytes[$0..<$0 + Self.transactionEntryBytes]
        }
    }

    // MARK: Reading the replacement back

    /// Throws unless the files at `paths` have exactly the batches and the records of the segment.
    private func compare(with paths: [String]) throws(LogError) {
        var original = try SegmentEntryReader(path, on: swap.fileSystem)
        var copies = try paths.map { path throws(LogError) in
            try SegmentEntryReader(path, on: swap.fileSystem)
        }
        func nextCopy() throws(LogError) -> RecordBatchView? {
            while !copies.isEmpty {
                if case .batch(let batch)? = try copies[0].next() { return batch }
                copies.removeFirst()
            }
            return nil
        }
        let mismatch = "the replacement that was read back differs from the segment"
        while let entry = try original.next() {
            switch entry {
            case .batch(let batch):
                guard try nextCopy()?.bytes == batch.bytes else {
                    throw original.corruption(mismatch)
                }
            case .message(let message):
                var expected = message.records[...]
                while !expected.isEmpty {
                    guard let copy = try nextCopy(), copy.timestampType == message.timestampType,
                        Self.removeRecords(of: copy, from: &expected)
                    else { throw original.corruption(mismatch) }
                }
            }
        }
        guard try nextCopy() == nil else { throw original.corruption(mismatch) }
    }

    /// Removes the records of `batch` from the start of `expected`. Returns false if a record differs or is malformed.
    private static func removeRecords(
        of batch: RecordBatchView, from expected: inout ArraySlice<Record>
    )
        -> Bool
    {
        do throws(RecordBatchError) {
            var cursor = try batch.records()
            while let found = try cursor.next() {
                guard let record = expected.popFirst(), found.offset == record.offset,
                    found.timestamp == record.timestamp, found.key == record.key,
                    found.value == record.value
                else { return false }
            }
            return true
        } catch {
            return false
        }
    }
}

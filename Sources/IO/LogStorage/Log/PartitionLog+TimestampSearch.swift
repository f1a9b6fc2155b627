internal import Bytes
internal import Compression
public import LogDirectories
public import Model
internal import Ports
public import Records

/// The timestamp, offset and leader epoch of a record, as returned in a ListOffsets response.
public struct TimestampOffset: Hashable, Sendable {
    public let timestamp: Timestamp
    public let offset: Offset
    /// The leader epoch of the record's batch, or -1 if it is unknown.
    public let epoch: LeaderEpoch

    public init(timestamp: Timestamp, offset: Offset, epoch: LeaderEpoch) {
        self.timestamp = timestamp
        self.offset = offset
        self.epoch = epoch
    }
}

/// The result of a search by timestamp that decompresses only a limited number of bytes.
public enum TimestampSearch: Sendable {
    /// The timestamp search is complete. Nil means that no record matches.
    case finished(TimestampOffset?)
    /// The timestamp search reached a batch that exceeds its decompression limit. The caller can search that batch on
    /// another thread.
    case largeBatch(BatchTimestampSearch)
}

/// A search by timestamp within one batch. It may run on any thread.
public struct BatchTimestampSearch: Sendable {
    private let header: RecordBatchHeader
    /// Returns the batch. A search in a local segment reads the batch only when it runs, so that waiting searches need
    /// no memory.
    private let load: @Sendable () throws(LogError) -> RecordBatchView
    private let target: Timestamp
    private let start: Offset

    /// Creates a search for the first record of `batch` at or above `start` whose timestamp is at or after `target`.
    public init(batch: RecordBatchView, target: Timestamp, start: Offset) {
        (header, self.target, self.start) = (batch.header, target, start)
        load = { batch }
    }

    fileprivate init(
        _ header: RecordBatchHeader, at position: Int, in file: any File, target: Timestamp,
        start: Offset
    ) {
        (self.header, self.target, self.start) = (header, target, start)
        load = { () throws(LogError) in
            var scanner = BatchScanner(
                file, from: position, to: position + header.sizeInBytes, window: 0)
            return try scanner.batch(header)
        }
    }

    /// The lowest offset that the timestamp search can return.
    public var firstOffset: Offset { max(header.baseOffset, start) }

    /// The offset from which the search of the log continues if this batch has no matching record.
    public var nextOffset: Offset { header.nextOffset }

    /// Decompresses the batch and returns its first matching record, or nil if there is none. Blocks on disk I/O.
    public func run() throws(LogError) -> TimestampOffset? {
        let batch = try load()
        do throws(RecordBatchError) {
            return try firstMatch(in: batch, decompressedMax: LogLimits.maxDecompressedBatchBytes)
        } catch {
            throw .corruptBatch(error)
        }
    }

    fileprivate func firstMatch(in batch: RecordBatchView, decompressedMax: Int)
        throws(RecordBatchError) -> TimestampOffset?
    {
        // An uncompressed batch is already in memory, whatever its size.
        var records = try batch.records(limit: max(decompressedMax, batch.sizeInBytes))
        while let record = try records.nextLocation() {
            if record.timestamp >= target, record.offset >= start {
                return TimestampOffset(
                    timestamp: record.timestamp, offset: record.offset,
                    epoch: batch.partitionLeaderEpoch)
            }
        }
        return nil
    }
}

extension PartitionLog {
    /// Returns the first record whose timestamp is at or after `target`, or nil if there is none.
    ///
    /// This method decompresses one batch and may scan several headers, so avoid it on hot paths. It may block on disk
    /// I/O.
    public func lookUp(_ target: Timestamp) throws(LogError) -> TimestampOffset? {
        var start = logStartOffset
        while true {
            switch try search(
                target, from: start, decompressedMax: LogLimits.maxDecompressedBatchBytes)
            {
            case .finished(let found): return found
            case .largeBatch(let batch):
                if let found = try batch.run() { return found }
                start = batch.nextOffset
            }
        }
    }

    /// Searches for the first record at or above `start` whose timestamp is at or after `target`.
    ///
    /// - Parameter decompressedMax: The number of bytes up to which this method decompresses a batch.
    public func search(
        _ target: Timestamp, from start: Offset, decompressedMax: Int
    ) throws(LogError) -> TimestampSearch {
        try checkOpen()
        let start = max(start, logStartOffset)
        for (index, segment) in segments.enumerated() where segment.maxTimestamp >= target {
            // The first match may be among the missing records that directly precede a match.
            if index > 0, segments[index - 1].isMissing, segment.baseOffset > start,
                try segment.rollingTimestamp() ?? target >= target
            {
                throw .missingRecords(segments[index - 1].offsets)
            }
            let result = try segment.search(target, from: start, decompressedMax: decompressedMax)
            if case .finished(nil) = result { continue }
            return result
        }
        return .finished(nil)
    }

    /// Returns the first record with the log's largest timestamp (KIP-734), or nil if the log is empty.
    public func offsetOfMaxTimestamp() throws(LogError) -> TimestampOffset? {
        try checkOpen()
        guard let largestTimestamp else { return nil }
        return try lookUp(largestTimestamp)
    }

    /// The largest timestamp in the log, or nil if no record has one.
    public var largestTimestamp: Timestamp? {
        segments.lazy.filter { $0.size > 0 && $0.maxTimestamp > .none }.map(\.maxTimestamp).max()
    }
}

extension Segment {
    /// Searches for the first record at or above `start` whose timestamp is at or after `target`.
    fileprivate func search(
        _ target: Timestamp, from start: Offset, decompressedMax: Int
    ) throws(LogError) -> TimestampSearch {
        guard size > 0 else { return .finished(nil) }
        // Start at the last index entry below the target. All records up to its offset are older than the target.
        var from = max(baseOffset, start)
        var window = ScanWindow()
        if target > Timestamp(0), let floor = try timeIndex.floor(Timestamp(target.rawValue - 1)),
            floor.offset > from, try matchesBatch(floor, &window)
        {
            from = floor.offset
        }
        let first = try position(of: from, &window)
        var scanner = BatchScanner(
            try file(), from: first, to: size, window: LogLimits.lookupWindow, reusing: window)
        while let header = try scanner.header() {
            // The match is far from the index entry if many small batches have the same timestamp.
            if scanner.position - first > LogLimits.replayWindow,
                header.sizeInBytes < LogLimits.lookupWindow
            {
                scanner.windowSize = LogLimits.replayWindow
            }
            if header.maxTimestamp >= target, header.lastOffset >= start {
                let batch = try scanner.batch(header)
                let search = BatchTimestampSearch(
                    header, at: scanner.position, in: scanner.file, target: target, start: start)
                do throws(RecordBatchError) {
                    if let found = try search.firstMatch(
                        in: batch, decompressedMax: decompressedMax)
                    {
                        return .finished(found)
                    }
                } catch {
                    guard case .compression(.limitExceeded) = error else {
                        throw .corruptBatch(error)
                    }
                    return .largeBatch(search)
                }
            }
            scanner.skip(header)
        }
        return .finished(nil)
    }
}

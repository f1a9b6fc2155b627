internal import Bytes
internal import Model
internal import Ports
internal import Records

/// Distinguishes corruption in the middle of a log from a torn write caused by a power failure.
///
/// A power failure can lose any subset of the unsynced sectors, so valid batches may follow a torn one. In that case
/// the torn batch lacks a sector (which reads as zeros) or the end of its file, and all these batches were written
/// within a short time. Anything else is corruption of synced data, and truncating there would lose the batches that
/// follow.
extension PartitionLog {
    /// The longest time that written data is assumed to wait for an fsync. Recovery uses it to distinguish a torn write
    /// from corruption.
    private static let unsyncedMax = Duration.seconds(60)
    static let sectorBytes = 512
    /// The minimum number of consecutive zero bytes that indicates an unwritten disk sector. A valid batch can have
    /// fewer at a sector boundary, because its offset and length fields start with zeros.
    private static let zerosMin = 16

    /// Throws `midLogCorruption` if valid batches follow the corrupt part of `segment` and a power failure cannot
    /// explain it. `fileSize` is the size of the segment's file. Call this before truncating the file.
    func rejectMidLogCorruption(behind segment: Segment, upTo fileSize: Int) throws(LogError) {
        guard configuration.isOnlyCopy else { return }
        let file = try segment.file()
        let rest = try Self.findValidBatches(in: file, from: segment.size, to: fileSize)
        var times = rest.map { [$0.first, $0.last] } ?? []
        let newer = segments.drop { $0 !== segment }.dropFirst()
        for segment in newer {
            let file = try segment.file()
            let found = try Self.findValidBatches(in: file, from: 0, to: Int(try file.sizeOnDisk()))
            if let found { times += [found.first, found.last] }
        }
        guard let first = times.first, let last = times.last else { return }
        let isTorn = try rest.map { rest throws(LogError) in
            try Self.hasZeroedSector(file, segment.size..<rest.start)
        }
        let isSynced = newer.first.map { isSegmentSynced(upTo: $0.baseOffset) } ?? false
        if !isSynced, isTorn ?? true, last - first < Self.unsyncedMax { return }
        throw .midLogCorruption(
            MidLogCorruption(path: file.path, position: segment.size, newerSegments: newer.count))
    }

    /// Searches byte by byte for the first valid batch. Returns its position, its timestamp, and the timestamp of the
    /// last batch that follows it.
    private static func findValidBatches(
        in file: any File, from position: Int, to end: Int
    ) throws(LogError) -> (start: Int, first: Timestamp, last: Timestamp)? {
        guard let start = try BatchSearch(file: file, end: end).firstValidBatch(from: position)
        else { return nil }
        var scanner = BatchScanner(file, from: start, to: end, window: LogLimits.headerWindow)
        var times: [Timestamp] = []
        while let header = try scanner.header() {
            times.append(header.maxTimestamp)
            scanner.skip(header)
        }
        guard let first = times.first, let last = times.last else { return nil }
        return (start, first, last)
    }

    /// Returns true if `range` contains only zeros within some disk sector, which indicates that the sector was never
    /// written.
    private static func hasZeroedSector(
        _ file: any File, _ range: Range<Int>
    ) throws(LogError) -> Bool {
        var start = range.lowerBound
        while start < range.upperBound {
            let end = min(range.upperBound, (start / sectorBytes + 1) * sectorBytes)
            let part = try file.readExactly(at: Int64(start), count: end - start)
            if part.count >= zerosMin, (0..<part.count).allSatisfy({ part[$0] == 0 }) {
                return true
            }
            start = end
        }
        return false
    }
}

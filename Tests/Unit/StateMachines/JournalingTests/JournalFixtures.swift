import Bytes
import Journaling
import Model

extension JournalEntry {
    /// Returns an entry with `size` bytes of batches. Its first offset is `offset`.
    static func sample(
        offset: Int64 = 0, size: Int = 100, generation: Int64 = 0, segment: Int64 = 0,
        position: Int = 0
    ) -> JournalEntry {
        JournalEntry(
            source: Source(
                logID: UUID(high: 1, low: 2), generation: generation,
                topicID: TopicID(UUID(high: 3, low: 4)), partition: TopicPartition("orders", 7)),
            segment: Offset(segment), position: position,
            offsets: Offset(offset)..<Offset(offset + 1),
            batches: SharedBytes(
                [UInt8](repeating: UInt8(truncatingIfNeeded: offset | 1), count: size)))
    }

    var encoded: SharedBytes {
        var writer = ByteWriter()
        encode(to: &writer)
        return writer.finish()
    }
}

/// The contents of a journal's file.
struct JournalImage {
    var header: JournalHeader
    var bytes = [UInt8](repeating: 0, count: JournalHeader.blockSize)

    init(capacity: Int = JournalHeader.capacityMin) {
        header = JournalHeader(salt: 77, capacity: capacity)
    }

    /// Extends the file with unused sectors. A sector that does not reach the disk reads as zeros.
    mutating func grow(by count: Int, keepsSector: () -> Bool = { true }) {
        let unused = JournalGroup.unusedBlock[0..<512].array
        for _ in 0..<count / 512 {
            bytes += keepsSector() ? unused : [UInt8](repeating: 0, count: 512)
        }
    }

    /// Writes a group, and returns the position after it.
    ///
    /// - Parameter keepsSector: Decides for each sector of the group whether it reaches the disk.
    @discardableResult
    mutating func write(
        _ commits: [SharedBytes], at position: Int, keepsSector: () -> Bool = { true }
    ) -> Int {
        let group = JournalGroup.encode(commits, at: position, salt: header.salt).array
        var taken = 0
        let ranges = header.fileRanges(at: position, count: group.count)
        for range in [ranges.first, ranges.wrapped] {
            bytes += [UInt8](repeating: 0, count: max(0, range.upperBound - bytes.count))
            for start in stride(from: range.lowerBound, to: range.upperBound, by: 512) {
                if keepsSector() {
                    bytes.replaceSubrange(start..<start + 512, with: group[taken..<taken + 512])
                }
                taken += 512
            }
        }
        return position + group.count
    }

    /// Returns the first offset of each live entry.
    func scan() -> (offsets: [Int64], isDamaged: Bool) {
        let file = SharedBytes(bytes)
        var scanner = JournalScanner(header)
        var offsets: [Int64] = []
        while let group = scanner.next(read: { file[$0.clamped(to: 0..<file.count)] }) {
            offsets += group.entries.map(\.offsets.lowerBound.rawValue)
        }
        return (offsets, scanner.isDamaged)
    }
}

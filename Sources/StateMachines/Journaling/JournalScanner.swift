public import Bytes

/// A cursor over the live groups of a journal. It distinguishes the journal's end from damage.
///
/// The broker writes a group only after the previous group was synced, so only the newest group can be torn. An invalid
/// group that is followed by a valid group is therefore damage.
public struct JournalScanner: Sendable {
    /// The number of bytes after an invalid group in which the scanner searches for a valid group.
    static let searchBytes = 4 << 20

    /// The valid group that a call of `next` has found.
    public struct Group: Sendable {
        public let position: Int
        public let entries: [JournalEntry]
    }

    public let header: JournalHeader
    /// The position after the last valid group.
    private var end: Int
    /// True if the scanner has skipped invalid groups, whose entries are lost.
    public private(set) var isDamaged = false

    /// - Parameter position: The position of a live group at which to start. The default is the first live group.
    public init(_ header: JournalHeader, from position: Int? = nil) {
        self.header = header
        end = position ?? header.firstLive
    }

    /// The position after the groups that `next` has returned.
    public var position: Int { end }

    /// Returns the next valid group, or nil at the end of the journal.
    ///
    /// - Parameters:
    ///   - searchesPastDamage: If false, the first invalid group ends the scan.
    ///   - read: Returns a byte range of the journal's file. It returns fewer bytes at the end of the file.
    public mutating func next<Failure: Error>(
        searchesPastDamage: Bool = true, read: (Range<Int>) throws(Failure) -> SharedBytes
    ) throws(Failure) -> Group? {
        let ringEnd = header.firstLive + header.capacity
        let searchEnd = min(ringEnd, end + 1 + (searchesPastDamage ? Self.searchBytes : 0))
        for position in stride(from: end, to: searchEnd, by: JournalHeader.blockSize) {
            let prefix = try read(
                header.fileRanges(at: position, count: JournalGroup.headerSize)[0])
            // The file grows with the first pass over the ring, so no group follows its end.
            guard !prefix.isEmpty else { return nil }
            guard let size = JournalGroup.size(ofGroupStartingWith: prefix, at: position),
                position + size <= ringEnd
            else { continue }
            var parts: [SharedBytes] = []
            for range in header.fileRanges(at: position, count: size) {
                parts.append(try read(range))
            }
            guard
                let entries = JournalGroup.entries(
                    of: SharedBytes(joining: parts), salt: header.salt)
            else { continue }
            if position > end { isDamaged = true }
            end = position + size
            return Group(position: position, entries: entries)
        }
        return nil
    }
}

public import Bytes

/// A cursor over the live groups of a journal.
///
/// When the cursor finds an invalid group, it decides whether the journal ends there or is damaged. The journal is
/// damaged in two cases:
/// - A valid group follows the invalid group. The broker writes a group only after it has synced the previous group, so
///   a power loss can leave only the newest group incomplete.
/// - A disk sector of the group has a wrong checksum. A power loss cannot cause that, because a disk writes each sector
///   atomically.
public struct JournalScanner: Sendable {
    /// After the scanner has found an invalid group of journal entries, it searches this many further bytes for a valid
    /// group.
    static let searchBytes = 4 << 20

    /// A valid group of journal entries, as `next` returns it.
    public struct Group: Sendable {
        public let position: Int
        public let entries: [JournalEntry]
    }

    public let header: JournalHeader
    /// The journal position at the end of the last valid group that the scanner has found.
    private var end: Int
    /// True if the scanner has found a damaged group of journal entries. The entries of that group are lost.
    public private(set) var isDamaged = false

    /// Creates a scanner for the journal that `header` describes.
    ///
    /// - Parameter position: The journal position at which to start reading. The position must be the start of a group.
    ///   By default, the scanner starts at the oldest live group.
    public init(_ header: JournalHeader, from position: Int? = nil) {
        self.header = header
        end = position ?? header.firstLive
    }

    /// The journal position after the last group of entries that `next` has returned.
    public var position: Int { end }

    /// Returns the next valid group of journal entries, or nil at the end of the journal.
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
            var sectors = try readRing(at: position, count: JournalSector.size, read)
            var expectedBytes = JournalSector.size
            if let size = size(ofGroupStartingWith: sectors, at: position),
                position + size <= ringEnd
            {
                (sectors, expectedBytes) = (try readRing(at: position, count: size, read), size)
                let group = JournalSector.payload(of: sectors)
                if let entries = JournalGroup.entries(of: group, salt: header.salt) {
                    if position > end { isDamaged = true }
                    end = position + size
                    return Group(position: position, entries: entries)
                }
            }
            if position == end, hasDamagedSector(sectors, expectedBytes: expectedBytes) {
                isDamaged = true
            }
            // An empty read means that the scan has reached the end of the file, so no more journal entries can follow.
            // This can happen while the file is still growing to the full size of the ring buffer.
            guard !sectors.isEmpty else { return nil }
        }
        return nil
    }

    /// Returns true if any of `sectors` is corrupt. The caller passes the disk sectors that follow the journal's last
    /// valid entry.
    ///
    /// If the power fails while the journal file is being extended, the new sectors can be zeroed or missing. Such
    /// sectors do not count as corrupt.
    private func hasDamagedSector(_ sectors: SharedBytes, expectedBytes: Int) -> Bool {
        stride(from: 0, to: expectedBytes, by: JournalSector.size).contains { start in
            let sector = sectors[
                (start..<start + JournalSector.size).clamped(to: 0..<sectors.count)]
            guard !JournalSector.isValid(sector) else { return false }
            // A power loss can leave zeroed or missing sectors while the file is being extended. A zeroed or missing
            // sector therefore counts as damage only in the part of the file that was already initialized and synced.
            // Any other invalid sector always counts as damage.
            return header.isInitialized(at: end + start)
                || sector.count == JournalSector.size && sector.array.contains { $0 != 0 }
        }
    }

    private func size(ofGroupStartingWith sector: SharedBytes, at position: Int) -> Int? {
        JournalGroup.entryBytes(ofGroupStartingWith: sector, at: position).map {
            JournalGroup.size(entryBytes: $0)
        }
    }

    private func readRing<Failure: Error>(
        at position: Int, count: Int, _ read: (Range<Int>) throws(Failure) -> SharedBytes
    ) throws(Failure) -> SharedBytes {
        let ranges = header.fileRanges(at: position, count: count)
        let first = try read(ranges.first)
        guard !ranges.wrapped.isEmpty else { return first }
        return SharedBytes(joining: [first, try read(ranges.wrapped)])
    }
}

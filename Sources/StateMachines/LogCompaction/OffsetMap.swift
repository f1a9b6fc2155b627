internal import Bytes
package import Model
package import Records

/// A hash table from each key in the dirty section of a log to its latest offset (Kafka's `SkimpyOffsetMap`).
///
/// Keys are stored as fingerprints, so a slot takes 24 bytes regardless of the key length. The table grows up to a
/// limit. Once it is full, the remaining records are left for the next compaction.
///
/// The map also has one bit for each dirty offset, which it sets when a later record replaces that offset in the table.
/// Filtering the dirty section therefore needs no second hash and no look-up.
package struct OffsetMap: Sendable {
    /// The size of a slot in bytes: a fingerprint and an offset.
    package static let slotSize = 24
    private static let slotsMin = 1024
    /// The number of keys that are hashed before they are stored. The processor overlaps the cache misses of a group.
    private static let groupMax = 64

    private struct Slot {
        var fingerprint: KeyFingerprint
        /// The latest offset of the slot's key, or -1 if the slot is free.
        var offset: Int64
    }

    /// The highest offset that the offset map covers, or -1 if it covers none.
    package private(set) var latestOffset = Offset.none
    package private(set) var count = 0

    private let secret: KeyFingerprint.Secret
    private let countMax: Int
    private let slotsMax: Int
    private var slots: [Slot]
    private let free: Slot
    private let firstDirty: Offset
    /// The offsets that a later record of the same key has replaced, relative to `firstDirty`.
    private var superseded = BitSet()
    /// The number of offsets that `superseded` covers. The bits take at most 1/32 of the table's memory limit.
    private let supersededSpan: Int64
    /// The keys that have been hashed but not stored.
    private var group: [Slot] = []

    /// - Parameters:
    ///   - firstDirty: the first offset of the dirty section.
    ///   - bytesMax: the memory limit (`log.cleaner.dedupe.buffer.size`).
    ///   - loadFactor: the maximum fraction of occupied slots (`log.cleaner.io.buffer.load.factor`).
    package init(
        from firstDirty: Offset, bytesMax: Int, loadFactor: Double, secret: KeyFingerprint.Secret
    ) {
        self.firstDirty = firstDirty
        self.secret = secret
        slotsMax = max(bytesMax / Self.slotSize, Self.slotsMin)
        countMax = max(1, Int(Double(slotsMax) * min(max(loadFactor, 0.1), 0.95)))
        supersededSpan = Int64(slotsMax) * Int64(Self.slotSize * 8 / 32)
        free = Slot(fingerprint: KeyFingerprint(of: .empty, secret), offset: -1)
        slots = Array(repeating: free, count: Self.slotsMin)
    }

    /// Stores the offsets of the dirty records that have a key. Batches must be passed in offset order. Returns false
    /// at the first record whose key is new while the map is full.
    package mutating func put(_ records: RecordCursor) throws(RecordBatchError) -> Bool {
        var records = records
        let bytes = records.decompressed
        while let record = try records.nextLocation() {
            guard let key = record.key, record.offset >= firstDirty else { continue }
            group.append(
                Slot(
                    fingerprint: KeyFingerprint(of: bytes[key], secret),
                    offset: record.offset.rawValue))
            if group.count == Self.groupMax, !storeGroup() { return false }
        }
        return storeGroup()
    }

    private mutating func storeGroup() -> Bool {
        defer { group.removeAll(keepingCapacity: true) }
        // No branch in this loop depends on a slot, so its loads overlap and leave the slots in the cache.
        var newKeys = 0
        for entry in group { newKeys &-= Int(slots[home(of: entry.fingerprint)].offset >> 63) }
        growIfNeeded(for: newKeys)
        for entry in group where !store(entry) { return false }
        return true
    }

    private mutating func store(_ entry: Slot) -> Bool {
        growIfNeeded(for: 1)
        let index = index(of: entry.fingerprint)
        let previous = slots[index].offset
        if previous < 0 {
            guard count < countMax else { return false }
            count += 1
        } else if previous < entry.offset, let bit = bit(of: Offset(previous)) {
            superseded.insert(bit)
        }
        slots[index] = entry
        latestOffset = Offset(entry.offset)
        return true
    }

    /// Advances `latestOffset` to `offset` without adding a key to the offset map.
    package mutating func advanceLatestOffset(_ offset: Offset) {
        latestOffset = max(latestOffset, offset)
    }

    /// Returns true if the map holds a later offset than `offset` for the record's key.
    ///
    /// - Parameter key: The position of the key in `bytes`.
    func isSuperseded(_ offset: Offset, key: Range<Int>, in bytes: SharedBytes) -> Bool {
        if let bit = bit(of: offset) { return superseded.contains(bit) }
        return slots[index(of: KeyFingerprint(of: bytes[key], secret))].offset > offset.rawValue
    }

    /// Returns the position of `offset` in `superseded`, or nil if the bits do not cover that offset.
    private func bit(of offset: Offset) -> Int? {
        let distance = offset - firstDirty
        return (0..<supersededSpan).contains(distance) ? Int(distance) : nil
    }

    /// Returns the first slot to probe. Scaling preserves the order of the slots, so `grow` writes them sequentially.
    private func home(of fingerprint: KeyFingerprint) -> Int {
        Int(truncatingIfNeeded: fingerprint.low.multipliedFullWidth(by: UInt64(slots.count)).high)
    }

    /// Returns the slot that holds `fingerprint`, or the free slot for it (linear probing).
    private func index(of fingerprint: KeyFingerprint) -> Int {
        var index = home(of: fingerprint)
        while slots[index].offset >= 0, slots[index].fingerprint != fingerprint {
            index = index + 1 == slots.count ? 0 : index + 1
        }
        return index
    }

    /// Doubles the table, up to its limit, if `newKeys` would fill more than three quarters of the slots.
    @inline(__always)
    private mutating func growIfNeeded(for newKeys: Int) {
        if (count + newKeys) * 4 > slots.count * 3, slots.count < slotsMax { grow() }
    }

    private mutating func grow() {
        let old = slots
        slots = Array(repeating: free, count: min(old.count * 2, slotsMax))
        for slot in old where slot.offset >= 0 { slots[index(of: slot.fingerprint)] = slot }
    }
}

package import Bytes
package import Model

/// A hash table from each key in the dirty section of a log to its latest offset (Kafka's `SkimpyOffsetMap`).
///
/// Keys are stored as fingerprints, so a slot takes 24 bytes regardless of the key length. The table grows up to a
/// limit. Once it is full, the remaining records are left for the next compaction.
package struct OffsetMap: Sendable {
    /// The size of a slot in bytes: a fingerprint and an offset.
    package static let slotSize = 24
    private static let slotsMin = 1024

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
    private let loadFactor: Double
    private var slots: [Slot]
    private let free: Slot

    /// - Parameters:
    ///   - bytesMax: the memory limit (`log.cleaner.dedupe.buffer.size`).
    ///   - loadFactor: the maximum fraction of occupied slots (`log.cleaner.io.buffer.load.factor`).
    package init(bytesMax: Int, loadFactor: Double, secret: KeyFingerprint.Secret) {
        self.secret = secret
        self.loadFactor = min(max(loadFactor, 0.1), 0.95)
        let slotsMax = max(bytesMax / Self.slotSize, Self.slotsMin)
        countMax = max(1, Int(Double(slotsMax) * self.loadFactor))
        free = Slot(fingerprint: KeyFingerprint(of: .empty, secret), offset: -1)
        slots = Array(repeating: free, count: Self.slotsMin)
    }

    var isFull: Bool { count >= countMax }

    /// Stores `offset` as the latest offset of `key`. Offsets must ascend. Returns false, and stores nothing, if the
    /// key is new and the map is full.
    package mutating func put(_ key: SharedBytes, at offset: Offset) -> Bool {
        let fingerprint = KeyFingerprint(of: key, secret)
        var index = self.index(of: fingerprint)
        if slots[index].offset < 0 {
            guard !isFull else { return false }
            if Double(count + 1) > Double(slots.count) * loadFactor {
                grow()
                index = self.index(of: fingerprint)
            }
            count += 1
        }
        slots[index] = Slot(fingerprint: fingerprint, offset: offset.rawValue)
        latestOffset = offset
        return true
    }

    /// Advances `latestOffset` to `offset` without adding a key to the offset map.
    package mutating func advanceLatestOffset(_ offset: Offset) {
        latestOffset = max(latestOffset, offset)
    }

    /// Returns the latest offset of `key`, or nil if the key is not in the map.
    func offset(of key: SharedBytes) -> Offset? {
        let slot = slots[index(of: KeyFingerprint(of: key, secret))]
        return slot.offset < 0 ? nil : Offset(slot.offset)
    }

    /// Returns the slot that holds `fingerprint`, or the free slot for it (linear probing).
    private func index(of fingerprint: KeyFingerprint) -> Int {
        var index = Int(fingerprint.low % UInt64(slots.count))
        while slots[index].offset >= 0, slots[index].fingerprint != fingerprint {
            index = index + 1 == slots.count ? 0 : index + 1
        }
        return index
    }

    private mutating func grow() {
        let slotsMax = Int(Double(countMax) / loadFactor) + 1
        let old = slots
        slots = Array(repeating: free, count: max(old.count + 1, min(old.count * 2, slotsMax)))
        for slot in old where slot.offset >= 0 { slots[index(of: slot.fingerprint)] = slot }
    }
}

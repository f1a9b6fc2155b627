internal import Model

/// The last epochs of recently deleted share groups, rebuilt from their tombstones when the coordinator loads.
///
/// The group epoch is also the state epoch of the group's share partitions. A partition leader may still cache the
/// state of a deleted group, and only a different epoch fences its writes. So a group that is created again under the
/// same id continues the epochs of the deleted one. Any other group starts at 1.
///
/// New groups stay far below 2^24: librdkafka's share consumer relies on the top byte of the member epoch being 0.
struct DeletedShareGroups: Sendable {
    /// The minimum number of recently deleted groups whose epochs are retained. At most twice as many are retained.
    static let rememberedMin = 1_000
    /// The range of initial epochs for a recreated share group whose previous epoch is unknown because of log
    /// compaction.
    private static let fallbackEpochs: Range<Int32> = (1 << 20)..<(1 << 22)
    /// The limit up to which a recreated share group continues the epochs of the deleted group. If the deleted group
    /// had reached this epoch, the new group starts at epoch 1.
    private static let continuedMax: Int32 = 1 << 23

    /// The last epoch of each recently deleted group, or 0 if unknown. When this map is full, it replaces `older`.
    private var recent: [Identifier: Int32] = [:]
    private var older: [Identifier: Int32] = [:]

    /// Remembers the last epoch of a deleted share group. `lastEpoch` is 0 if only the group's tombstone is left in the
    /// log.
    mutating func add(_ id: Identifier, lastEpoch: Int32) {
        if recent.count >= Self.rememberedMin { (older, recent) = (recent, [:]) }
        recent[id] = lastEpoch
    }

    /// Returns the epoch with which a share group is created, before its first epoch bump.
    func initialEpoch(of id: Identifier, at time: Timestamp) -> Int32 {
        guard let last = recent[id] ?? older[id], last < Self.continuedMax else { return 1 }
        guard last <= 0 else { return last }
        // The clock yields a value that repeats only after 36 days.
        let seconds = max(time.rawValue / 1000, 0)
        return Self.fallbackEpochs.lowerBound + Int32(seconds % Int64(Self.fallbackEpochs.count))
    }
}

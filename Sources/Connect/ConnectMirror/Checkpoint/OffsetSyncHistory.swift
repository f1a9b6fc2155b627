/// The offset syncs of one partition, which translate source offsets to target offsets. This type corresponds to
/// Kafka's `OffsetSyncStore`.
///
/// A translated offset never lies after the mirrored copy of the source record, so a consumer may read records again
/// but never skips a record. The history keeps at most about 250 syncs by discarding older syncs. A gap that this
/// creates is at most half of its distance from the latest sync, so a group rereads at most an additional half of its
/// lag.
struct OffsetSyncHistory {
    private typealias Sync = (upstream: Int64, downstream: Int64)

    private static let additionsPerCompaction = 32

    /// The offset syncs, in ascending order of both offsets. No offset is negative.
    private var syncs: [Sync] = []
    private var additions = 0

    var count: Int { syncs.count }

    /// Adds the next sync from the offset-syncs topic. A sync with a negative or overflowing offset is ignored.
    mutating func add(upstream: Int64, downstream: Int64) {
        guard upstream >= 0, (0..<Int64.max).contains(downstream) else { return }
        // Remove syncs with higher offsets. They are invalid, because the task has restarted or a topic was recreated.
        while let last = syncs.last, last.upstream >= upstream || last.downstream >= downstream {
            syncs.removeLast()
        }
        syncs.append((upstream, downstream))
        additions += 1
        if additions.isMultiple(of: Self.additionsPerCompaction) {
            thinOutOldSyncs(latest: upstream)
        }
    }

    /// Discards the syncs of records that the target partition no longer has.
    mutating func truncate(toTargetEnd end: Int64) { syncs.removeAll { $0.downstream >= end } }

    private mutating func thinOutOldSyncs(latest: Int64) {
        var kept: [Sync] = []
        for sync in syncs {
            while kept.count >= 2,
                sync.upstream - kept[kept.count - 2].upstream <= (latest - sync.upstream) / 2
            {
                kept.removeLast()
            }
            kept.append(sync)
        }
        syncs = kept
    }

    /// Returns the target offset for a group whose next source offset is `upstream`, or nil if all syncs are later.
    ///
    /// The result is at most one offset after the nearest earlier sync. Adding the full distance from that sync could
    /// skip records, because the source partition may have gaps and transforms may drop records.
    func translate(_ upstream: Int64) -> Int64? {
        syncs.last { $0.upstream <= upstream }
            .map { $0.downstream + ($0.upstream == upstream ? 0 : 1) }
    }

    /// Returns true if the syncs show that an earlier translation would now skip records, because the target partition
    /// was recreated or truncated.
    func contradicts(upstream: Int64, downstream: Int64) -> Bool {
        if let unread = syncs.first(where: { $0.upstream >= upstream }) {
            return unread.downstream < downstream
        }
        return syncs.last.map { $0.downstream + 1 < downstream } ?? false
    }
}

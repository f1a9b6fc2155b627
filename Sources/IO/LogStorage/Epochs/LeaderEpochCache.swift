public import Model

/// The ascending list of a log's leader epochs and their start offsets (KIP-101, KIP-279; Kafka's
/// `LeaderEpochFileCache`).
///
/// Replicas use it to find the offset at which their logs diverge. An epoch's end offset is the start offset of the
/// next epoch, or the log end offset for the latest epoch.
public struct LeaderEpochCache: Hashable, Sendable {
    /// A leader epoch and its start offset.
    public struct Entry: Hashable, Sendable {
        public let epoch: LeaderEpoch
        public let startOffset: Offset

        public init(epoch: LeaderEpoch, startOffset: Offset) {
            self.epoch = epoch
            self.startOffset = startOffset
        }
    }

    public private(set) var entries: [Entry] {
        didSet { latest = entries.last }
    }
    /// The latest leader epoch and its start offset, or nil if the log has had no leader yet. This value is a copy of
    /// the last element of `entries`. Appends and most fetches read only the copy, which avoids a CPU cache miss.
    public private(set) var latest: Entry?

    public init(_ entries: [Entry] = []) {
        self.entries = entries
        latest = entries.last
    }

    /// Records that `epoch` starts at `offset`. Conflicting entries (with an equal or higher epoch or start offset)
    /// belong to a truncated part of the log and are removed. Returns true if the cache changed.
    @discardableResult
    public mutating func assign(_ epoch: LeaderEpoch, at offset: Offset) -> Bool {
        guard epoch >= .zero else { return false }
        if let latest, latest.epoch == epoch, latest.startOffset <= offset { return false }
        while let last = entries.last, last.epoch >= epoch || last.startOffset >= offset {
            entries.removeLast()
        }
        entries.append(Entry(epoch: epoch, startOffset: offset))
        return true
    }

    /// Returns the largest epoch at or below `epoch`, and its end offset. The latest epoch ends at `logEndOffset`.
    ///
    /// Returns (-1, -1) if the cache is empty or `epoch` is newer than all entries. If `epoch` is older than all
    /// entries, returns `epoch` itself with the start offset of the first entry (KIP-279).
    public func endOffset(of epoch: LeaderEpoch, logEndOffset: Offset) -> OffsetAndEpoch {
        let unknown = OffsetAndEpoch(offset: .none, epoch: .none)
        guard epoch != .none, let latest else { return unknown }
        if epoch == latest.epoch { return OffsetAndEpoch(offset: logEndOffset, epoch: epoch) }
        guard epoch < latest.epoch, let first = entries.first else { return unknown }
        guard epoch >= first.epoch else {
            return OffsetAndEpoch(offset: first.startOffset, epoch: epoch)
        }
        let next = entries.firstIndexAfter { $0.epoch > epoch }
        return OffsetAndEpoch(offset: entries[next].startOffset, epoch: entries[next - 1].epoch)
    }

    /// Returns the leader epoch of the record at `offset`, or nil if the offset precedes all cached epochs.
    public func epoch(at offset: Offset) -> LeaderEpoch? {
        let next = entries.firstIndexAfter { $0.startOffset > offset }
        return next == 0 ? nil : entries[next - 1].epoch
    }

    /// Returns the epochs that start at or after `start` and before `end`.
    func entries(from start: Offset, upTo end: Offset) -> ArraySlice<Entry> {
        guard let latest, latest.startOffset >= start else { return [] }
        let first = entries.firstIndexAfter { $0.startOffset >= start }
        return entries[first...].prefix { $0.startOffset < end }
    }

    /// Removes the epochs that start at or after `endOffset`. Returns true if there were any.
    @discardableResult
    public mutating func truncateEnd(at endOffset: Offset) -> Bool {
        let count = entries.count
        while let last = entries.last, last.startOffset >= endOffset { entries.removeLast() }
        return entries.count != count
    }

    /// Removes the epochs that end at or below `startOffset`, and moves the start of the epoch that contains
    /// `startOffset` up to it. Returns true if the cache changed.
    @discardableResult
    public mutating func truncateStart(at startOffset: Offset) -> Bool {
        let next = entries.firstIndexAfter { $0.startOffset > startOffset }
        guard next > 0, entries[0].startOffset < startOffset else { return false }
        let spanning = Entry(epoch: entries[next - 1].epoch, startOffset: startOffset)
        entries.replaceSubrange(0..<next, with: [spanning])
        return true
    }

    /// Removes all leader epochs from the cache.
    public mutating func removeAll() { entries.removeAll() }
}

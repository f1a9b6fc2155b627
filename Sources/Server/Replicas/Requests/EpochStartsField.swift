internal import LogStorage
internal import Model
internal import WireMessages

/// The conversions for the extension field with which a leader lists the leader epochs that start among the offsets of
/// a Fetch response. A replica thus learns the epoch starts that compaction has removed.
enum EpochStartsField {
    /// Returns the value for `FetchResponse.PartitionData.epochStarts`.
    static func field(listing entries: [LeaderEpochCache.Entry]) -> [FetchResponse.EpochStart]? {
        guard !entries.isEmpty else { return nil }
        return entries.map { .init(epoch: $0.epoch.rawValue, startOffset: $0.startOffset.rawValue) }
    }

    /// Returns no entries if `data` lacks the field.
    static func entries(in data: FetchResponse.PartitionData) -> [LeaderEpochCache.Entry] {
        (data.epochStarts ?? []).map {
            LeaderEpochCache.Entry(
                epoch: LeaderEpoch($0.epoch), startOffset: Offset($0.startOffset))
        }
    }
}

internal import Bytes
internal import LogStorage
internal import Model
internal import Wire

/// A tagged field that a leader adds to a partition in a Fetch response for another replica. The field lists the leader
/// epochs that start among the returned offsets, so that the replica learns the compacted epoch starts. Apache Kafka
/// ignores the field.
enum EpochStartsField {
    /// The field contains a leader epoch (int32) and its start offset (int64) for each entry, in ascending order.
    static let tag: UInt32 = 0x4d57
    private static let entrySize = 12

    static func field(listing entries: [LeaderEpochCache.Entry]) -> RawTaggedField {
        var writer = ByteWriter(capacity: entries.count * entrySize)
        for entry in entries {
            writer.int32(entry.epoch.rawValue)
            writer.int64(entry.startOffset.rawValue)
        }
        return RawTaggedField(tag: tag, data: writer.finish())
    }

    /// Decodes the field. Returns no entries if `fields` lacks the field.
    static func entries(in fields: [RawTaggedField]) -> [LeaderEpochCache.Entry] {
        guard let data = fields.first(where: { $0.tag == tag })?.data else { return [] }
        return (0..<data.count / entrySize).map { index in
            LeaderEpochCache.Entry(
                epoch: LeaderEpoch(data.integer(at: index * entrySize, as: Int32.self)),
                startOffset: Offset(data.integer(at: index * entrySize + 4, as: Int64.self)))
        }
    }
}

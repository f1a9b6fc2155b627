internal import Bytes
public import Model
internal import Wire

extension CreateTopicsRequest.CreatableTopic {
    private static let attachmentTag: UInt32 = 0x4d66

    /// The topic ID and the first leader epoch that the new topic must use. These values are set if the new topic takes
    /// over segments that already exist in tiered storage (docs/design/tiered-storage.md).
    ///
    /// The values are sent in a Martlet-specific tagged field, which Apache Kafka ignores. This property is nil if the
    /// field is missing or too short.
    public var attachment: (id: TopicID, leaderEpoch: LeaderEpoch)? {
        get {
            guard
                let data = unknownTaggedFields.first(where: { $0.tag == Self.attachmentTag })?.data,
                data.count >= 20
            else { return nil }
            let id = UUID(
                high: data.integer(at: 0, as: UInt64.self),
                low: data.integer(at: 8, as: UInt64.self))
            return (TopicID(id), LeaderEpoch(data.integer(at: 16, as: Int32.self)))
        }
        set {
            unknownTaggedFields = []
            guard let newValue else { return }
            var writer = ByteWriter(capacity: 20)
            writer.uint64(newValue.id.uuid.high)
            writer.uint64(newValue.id.uuid.low)
            writer.int32(newValue.leaderEpoch.rawValue)
            unknownTaggedFields = [RawTaggedField(tag: Self.attachmentTag, data: writer.finish())]
        }
    }
}

public import Bytes
internal import Wire

extension StreamsGroupTopologyValue {
    /// The tag of the Martlet-specific field that holds the description. Kafka ignores unknown tagged fields.
    private static let descriptionTag: UInt32 = 0x4d44

    /// The encoded description of this topology (KIP-1331). The description is part of the topology record, so it is
    /// replaced and deleted together with the topology, also by a Kafka coordinator.
    public var encodedDescription: SharedBytes? {
        get { unknownTaggedFields.first { $0.tag == Self.descriptionTag }?.data }
        set {
            unknownTaggedFields =
                newValue.map { [RawTaggedField(tag: Self.descriptionTag, data: $0)] } ?? []
        }
    }
}

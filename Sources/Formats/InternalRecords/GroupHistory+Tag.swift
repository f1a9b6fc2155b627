public import Bytes
public import Wire

/// The tagged field that carries a group's rebalance history in DescribeGroups and ConsumerGroupDescribe responses
/// (docs/design/coordinators.md).
extension GroupHistory {
    /// The tag number of the rebalance history field, chosen far above the tags that Kafka assigns. A client sends the
    /// field empty, and the broker returns the history in each described group.
    public static let tag: UInt32 = 0x4d4c

    /// The empty tagged field with which a client requests a group's rebalance history.
    public static var requestField: RawTaggedField { RawTaggedField(tag: tag, data: .empty) }

    /// Returns true if a request's tagged fields ask for the group's rebalance history.
    public static func isRequested(by fields: [RawTaggedField]) -> Bool {
        fields.contains { $0.tag == tag }
    }

    /// Decodes the rebalance history from a described group's tagged fields. Returns nil if the field is absent.
    public init?(in fields: [RawTaggedField]) throws(DecodeError) {
        guard let field = fields.first(where: { $0.tag == Self.tag }) else { return nil }
        var reader = ByteReader(field.data)
        try self.init(from: &reader, version: 0)
    }

    /// Encodes the rebalance history as a tagged field for a described group.
    public func field() throws(EncodeError) -> RawTaggedField {
        var writer = ByteWriter(capacity: 256)
        try encode(to: &writer, version: 0)
        return RawTaggedField(tag: Self.tag, data: writer.finish())
    }
}

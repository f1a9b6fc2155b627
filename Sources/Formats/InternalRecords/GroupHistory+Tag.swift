public import Bytes
public import Wire

/// The tagged field that carries a group's rebalance history in DescribeGroups and ConsumerGroupDescribe responses
/// (decision 0017).
extension GroupHistory {
    /// The tag number, chosen far above those that Kafka will use. The field is empty in a request, and contains the
    /// history in each described group of the response.
    public static let tag: UInt32 = 0x4d4c

    /// The empty tagged field that requests the history.
    public static var requestField: RawTaggedField { RawTaggedField(tag: tag, data: .empty) }

    /// Returns true if a request's tagged fields request the history.
    public static func isRequested(by fields: [RawTaggedField]) -> Bool {
        fields.contains { $0.tag == tag }
    }

    /// Decodes the history from a described group's tagged fields. Returns nil if the field is absent.
    public init?(in fields: [RawTaggedField]) throws(DecodeError) {
        guard let field = fields.first(where: { $0.tag == Self.tag }) else { return nil }
        var reader = ByteReader(field.data)
        try self.init(from: &reader, version: 0)
    }

    /// Encodes the history as a tagged field for a described group.
    public func field() throws(EncodeError) -> RawTaggedField {
        var writer = ByteWriter(capacity: 256)
        try encode(to: &writer, version: 0)
        return RawTaggedField(tag: Self.tag, data: writer.finish())
    }
}

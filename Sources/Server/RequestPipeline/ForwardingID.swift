internal import Bytes
package import Model
package import Wire

/// The random ID of a forwarded request, which is the same in all attempts to forward that request
/// (docs/design/security.md).
///
/// The broker sends the ID in a tagged field of the Envelope. Kafka's controllers ignore the field (KIP-482).
package struct ForwardingID: Hashable, Sendable {
    /// The tag number of the field, chosen far above the tags that Kafka assigns.
    private static let tag: UInt32 = 0x4d88

    package let uuid: UUID

    package init(_ uuid: UUID) { self.uuid = uuid }

    /// Returns nil if the fields contain no valid ID.
    package init?(in fields: [RawTaggedField]) {
        guard let text = fields.first(where: { $0.tag == Self.tag })?.data.utf8,
            let uuid = UUID(text)
        else { return nil }
        self.uuid = uuid
    }

    package var field: RawTaggedField {
        RawTaggedField(tag: Self.tag, data: SharedBytes(utf8: uuid.description))
    }
}

package import Model

/// The random ID of a forwarded request, which is the same in all attempts to forward that request
/// (docs/design/security.md).
///
/// The broker sends the ID in an extension field of the Envelope. Kafka's controllers ignore the field (KIP-482).
package struct ForwardingID: Hashable, Sendable {
    package let uuid: UUID

    package init(_ uuid: UUID) { self.uuid = uuid }
}

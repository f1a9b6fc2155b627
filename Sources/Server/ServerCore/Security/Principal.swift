public import Bytes
internal import InternalRecords
public import Model
public import Wire

/// A client's principal, like Kafka's `KafkaPrincipal`. Brokers send it to the controller in an Envelope (KIP-590).
public struct Principal: Sendable {
    /// The principal type, such as `User` in `User:ann`.
    public let type: Identifier
    public let name: Identifier
    /// True if the client authenticated with a delegation token.
    public let isTokenAuthenticated: Bool

    public init(_ text: Identifier, isTokenAuthenticated: Bool = false) {
        self.isTokenAuthenticated = isTokenAuthenticated
        (type, name) = (text.principalType, text.principalName)
    }

    public init(type: Identifier, name: Identifier) {
        (self.type, self.name, isTokenAuthenticated) = (type, name, false)
    }

    public var text: Identifier { "\(type):\(name)" }

    /// Decodes Kafka's serialized form: a 16-bit version followed by `DefaultPrincipalData`.
    public init(serialized: SharedBytes) throws(DecodeError) {
        var reader = ByteReader(serialized)
        let version = try reader.int16()
        let data = try DefaultPrincipalData(from: &reader, version: version)
        (type, name, isTokenAuthenticated) = (data.type, data.name, data.tokenAuthenticated)
    }

    /// Encodes the principal in Kafka's serialized form, which `init(serialized:)` decodes.
    ///
    /// - Throws: if the name is too long, which is possible for a name from a certificate or an OAuth token.
    public func serialized() throws(EncodeError) -> SharedBytes {
        var writer = ByteWriter()
        writer.int16(0)
        try DefaultPrincipalData(type: type, name: name, tokenAuthenticated: isTokenAuthenticated)
            .encode(to: &writer, version: 0)
        return writer.finish()
    }
}

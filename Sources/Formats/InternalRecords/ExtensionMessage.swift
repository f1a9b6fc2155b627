public import Bytes
public import Wire

/// A Martlet-specific message that is stored in the values of config records, or that is sent as the bytes of a field.
public protocol ExtensionMessage: WireMessage {}

extension GroupHistory: ExtensionMessage {}

extension ExtensionMessage {
    /// The maximum number of message bytes in one config value. The base64 encoding of that many bytes stays below the
    /// protocol's limit of 32,767 bytes per string.
    private static var bytesPerConfigValue: Int { 24_000 }

    /// Decodes the result of `encoded()`.
    public init(encoded bytes: SharedBytes) throws(DecodeError) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader, version: 0)
    }

    /// Decodes the message from the result of `configValues()`. Returns nil if the values are missing or malformed.
    public init?(configValues: [String]) {
        guard !configValues.isEmpty, let bytes = SharedBytes(base64: configValues.joined()) else {
            return nil
        }
        do throws(DecodeError) {
            try self.init(encoded: bytes)
        } catch {
            return nil
        }
    }

    /// Encodes the message as base64, split into strings that each fit in a config record. No string in the message may
    /// be longer than 32,767 bytes.
    public func configValues() -> [String] {
        let digits = Array(encoded().base64.utf8)
        let length = Self.bytesPerConfigValue / 3 * 4
        return stride(from: 0, to: digits.count, by: length).map {
            String(decoding: digits[$0..<min($0 + length, digits.count)], as: UTF8.self)
        }
    }

    /// Encodes the message. No string in the message may be longer than 32,767 bytes.
    public func encoded() -> SharedBytes {
        var writer = ByteWriter(capacity: 256)
        do throws(EncodeError) {
            try encode(to: &writer, version: 0)
        } catch {
            preconditionFailure("the strings of a \(Self.schemaName) must be bounded: \(error)")
        }
        return writer.finish()
    }
}

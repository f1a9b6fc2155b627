/// The way in which a record identifies its schema.
public enum SchemaIdentifier: Hashable, Sendable {
    /// An ID, which is unique within a context of one registry.
    case id(Int32)
    /// The 16 bytes of a GUID, which the registry derives from the content of the schema.
    case guid([UInt8])

    /// The ID in decimal, or the GUID in the text form of a UUID.
    public var text: String {
        switch self {
        case .id(let id): "\(id)"
        case .guid(let bytes): Self.uuidText(bytes)
        }
    }

    /// Formats the 16 bytes of a UUID as hexadecimal digits in five groups (RFC 9562).
    package static func uuidText(_ bytes: [UInt8]) -> String {
        bytes.enumerated().map { position, byte in
            ([4, 6, 8, 10].contains(position) ? "-" : "") + (byte < 16 ? "0" : "")
                + String(byte, radix: 16)
        }.joined()
    }
}

/// Confluent's wire format for keys and values that have a registered schema.
///
/// The identifier is either the byte 0 and a big-endian ID, or the byte 1 and a GUID. The identifier is in front of the
/// payload, or in the header `__key_schema_id` or `__value_schema_id`.
public enum SchemaFraming {
    /// The name of the record header that may identify the schema of the key.
    public static let keyHeader = "__key_schema_id"
    /// The name of the record header that may identify the schema of the value.
    public static let valueHeader = "__value_schema_id"

    /// Returns the bytes that precede the payload.
    public static func prefix(_ identifier: SchemaIdentifier) -> [UInt8] {
        switch identifier {
        case .id(let id): [0] + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: id >> $0) }
        case .guid(let bytes): [1] + bytes
        }
    }

    /// Splits a key or value into the identifier of its schema and the payload.
    ///
    /// - Parameter header: The value of the record's schema header, which takes precedence. For Protobuf, it also
    ///   contains the message indexes, so its remaining bytes become the start of the payload.
    /// - Throws: ``PayloadError`` if the data or the header does not start with a schema ID or a GUID.
    public static func split(
        _ data: [UInt8], header: [UInt8]? = nil
    ) throws(PayloadError) -> (identifier: SchemaIdentifier, payload: ArraySlice<UInt8>) {
        guard let header else { return try splitPrefix(data) }
        let (identifier, rest) = try splitPrefix(header)
        return (identifier, rest.isEmpty ? data[...] : rest + data)
    }

    private static func splitPrefix(
        _ bytes: [UInt8]
    ) throws(PayloadError) -> (SchemaIdentifier, ArraySlice<UInt8>) {
        switch bytes.first {
        case 0 where bytes.count >= 5:
            return (.id(bytes[1..<5].reduce(0) { $0 << 8 | Int32($1) }), bytes[5...])
        case 1 where bytes.count >= 17:
            return (.guid(Array(bytes[1..<17])), bytes[17...])
        case 0, 1, nil:
            throw PayloadError(
                "The data has \(bytes.count) bytes, which is too short for a schema ID.")
        case let magic?:
            throw PayloadError(
                "Unknown magic byte \(magic). The data was not written by a schema registry serializer."
            )
        }
    }
}

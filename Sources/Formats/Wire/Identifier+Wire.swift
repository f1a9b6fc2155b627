public import Bytes
public import Model

/// Decoding of the schema type `identifier`, which is a string on the wire.
extension ByteReader {
    /// Reads an identifier, or nil for null.
    public mutating func nullableIdentifier(flexible: Bool) throws(DecodeError) -> Identifier? {
        guard let text = try nullableString(flexible: flexible) else { return nil }
        return Identifier(text)
    }

    /// Reads an identifier that must not be null. `field` names the field in the error.
    public mutating func identifier(_ field: String, flexible: Bool) throws(DecodeError)
        -> Identifier
    {
        Identifier(try string(field, flexible: flexible))
    }

    /// Reads an array of identifiers, or nil for null.
    public mutating func nullableIdentifiers(flexible: Bool) throws(DecodeError) -> [Identifier]? {
        try nullableStrings(flexible: flexible)?.map(Identifier.init)
    }

    /// Reads an array of identifiers that must not be null. `field` names the field in the error.
    public mutating func identifiers(_ field: String, flexible: Bool) throws(DecodeError)
        -> [Identifier]
    {
        try strings(field, flexible: flexible).map(Identifier.init)
    }
}

/// Encoding of the schema type `identifier`. Each method throws if a value exceeds 32,767 bytes.
extension ByteWriter {
    /// Writes an identifier. `field` names the field in the error.
    public mutating func identifier(_ value: Identifier, _ field: String, flexible: Bool)
        throws(EncodeError)
    {
        try string(value.text, field, flexible: flexible)
    }

    /// Writes an identifier or null.
    public mutating func nullableIdentifier(_ value: Identifier?, _ field: String, flexible: Bool)
        throws(EncodeError)
    {
        try nullableString(value?.text, field, flexible: flexible)
    }

    /// Writes an array of identifiers.
    public mutating func identifiers(_ list: [Identifier], _ field: String, flexible: Bool)
        throws(EncodeError)
    {
        arrayCount(list.count, flexible: flexible)
        for value in list { try identifier(value, field, flexible: flexible) }
    }
}

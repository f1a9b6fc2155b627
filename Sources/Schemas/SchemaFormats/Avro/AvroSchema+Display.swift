package import TextFormats

extension AvroSchema {
    /// Decodes a payload as `decode(payload:)` does, but shows logical types in a human-readable form.
    package func decodeForDisplay(payload: ArraySlice<UInt8>) throws(PayloadError) -> JSONValue {
        let decoded = try value(fromPayload: payload)
        var encoder = JSONEncoder(types: types)
        encoder.displaysLogicalTypes = true
        do {
            return try encoder.json(decoded, as: root)
        } catch {
            throw error.payloadError
        }
    }
}

import TextFormats

extension Serde where Value: Codable & SendableMetatype {
    /// Returns a serde that represents a `Codable` value as compact JSON.
    ///
    /// Equal values have equal bytes, as partitioning and joins require: the serializer sorts the members of objects
    /// and the elements of sets. It throws ``SerializationError`` for NaN and infinity. The deserializer throws
    /// ``SerializationError`` for invalid JSON or more than 64 levels of nesting, and `DecodingError` if the JSON does
    /// not match the type.
    public static func json() -> Serde {
        Serde(
            serialize: { value, _ in
                let root = JSONNode()
                try JSONTreeEncoder(node: root, codingPath: []).encodeValue(value)
                return Array(root.json.text().utf8)
            },
            deserialize: { bytes, _ in
                try JSONTreeDecoder(parseJSON(bytes)).decode(Value.self)
            })
    }
}

private func parseJSON(_ bytes: [UInt8]) throws -> JSONValue {
    guard let text = String(validating: bytes, as: UTF8.self) else {
        throw SerializationError("The data is not JSON, because it is not valid UTF-8.")
    }
    do {
        return try JSONValue(parsing: text)
    } catch {
        throw SerializationError("The data is \(error).")
    }
}

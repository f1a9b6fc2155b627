import TextFormats

extension Serde where Value: Codable & SendableMetatype {
    /// Returns a serde that represents a `Codable` value as compact JSON.
    ///
    /// The JSON is that of `JSONEncoder`: a `Decimal` is a number, a `URL` and a `UUID` are strings, and `Data` is a
    /// Base64 string. By default, a `Date` is ISO 8601 text, and a dictionary with scalar keys is an object.
    ///
    /// Equal values have equal bytes, as partitioning and joins require: the serializer sorts the members of objects
    /// and the elements of sets. It throws ``SerializationError`` for NaN and infinity. The deserializer throws
    /// ``SerializationError`` for invalid JSON or more than 64 levels of nesting, and `DecodingError` if the JSON does
    /// not match the type.
    ///
    /// - Parameter options: The representations of dates, data, member names, non-finite numbers and dictionaries.
    public static func json(_ options: JSONOptions = JSONOptions()) -> Serde {
        let options = SharedJSONOptions(options)
        return Serde(
            serialize: { value, _ in
                let root = JSONNode()
                try JSONTreeEncoder(node: root, options: options, codingPath: []).encodeValue(value)
                return Array(root.json.text().utf8)
            },
            deserialize: { bytes, _ in
                try JSONTreeDecoder(.init(json: parseJSON(bytes), options: options)).decode(
                    Value.self)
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

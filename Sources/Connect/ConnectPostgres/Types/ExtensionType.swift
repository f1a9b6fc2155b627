internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase

/// A type of the extensions PostGIS and pgvector. The raw value is the type's name in PostgreSQL.
enum ExtensionType: String {
    case geometry, geography, vector, halfvec, sparsevec

    var schema: Schema {
        let shape: KeyValuePairs<String, Schema> = ["wkb": .bytes, "srid": .optionalInt32]
        return switch self {
        case .geometry: .geometry
        case .geography: .debeziumSchema("data.geometry.Geography", doc: "Geography", shape)
        case .vector: .vector("DoubleVector", of: .float64)
        case .halfvec: .vector("FloatVector", of: .float32)
        case .sparsevec:
            .debeziumSchema(
                "data.SparseDoubleVector", doc: "Sparse double vector",
                ["dimensions": .int16, "vector": .map(keys: .int16, values: .float64)])
        }
    }

    var emptyText: String {
        switch self {
        case .geometry, .geography: "010700000000000000"
        case .vector, .halfvec: "[]"
        case .sparsevec: "{}/0"
        }
    }

    func decode(_ text: ArraySlice<UInt8>, schema: Schema) -> Value? {
        switch self {
        case .geometry, .geography: return Self.decodeGeometry(text, schema)
        case .sparsevec: return Self.decodeSparseVector(text, schema)
        case .vector, .halfvec:
            let items = text.dropFirst().dropLast().split(separator: UInt8(ascii: ","))
            let values: [Value] = items.compactMap {
                self == .vector
                    ? Double($0.string).map { .float64($0) } : Float($0.string).map { .float32($0) }
            }
            return values.count == items.count ? .array(values) : nil
        }
    }

    /// Decodes a geometry from hexadecimal EWKB (extended well-known binary), whose header may contain an SRID.
    private static func decodeGeometry(_ text: ArraySlice<UInt8>, _ schema: Schema) -> Value? {
        guard let wkb = (#"\x"#.utf8 + text).byteaContents, wkb.count >= 9 else { return nil }
        func readInt32(at start: Int) -> Int32 {
            let bigEndian = wkb[start..<start + 4].reduce(0) { $0 << 8 | Int32($1) }
            return wkb[0] == 0 ? bigEndian : bigEndian.byteSwapped
        }
        let srid: Value = readInt32(at: 1) & 0x2000_0000 == 0 ? .null : .int32(readInt32(at: 5))
        return .struct(Struct(schema, values: [.bytes(wkb), srid]))
    }

    /// Decodes pgvector's text format of a sparse vector, such as `{1:0.5,3:2}/5`.
    private static func decodeSparseVector(_ text: ArraySlice<UInt8>, _ schema: Schema) -> Value? {
        var parts = text.split { "{:,}/".utf8.contains($0) }.map(\.string)
        guard let dimensions = parts.popLast().flatMap({ Int16($0) }), parts.count % 2 == 0 else {
            return nil
        }
        var entries: [MapEntry] = []
        for index in stride(from: 0, to: parts.count, by: 2) {
            guard let position = Int16(parts[index]), let number = Double(parts[index + 1]) else {
                return nil
            }
            entries.append(MapEntry(key: .int16(position), value: .float64(number)))
        }
        return .struct(Struct(schema, values: [.int16(dimensions), .map(entries)]))
    }
}

internal import Bytes
internal import ConnectAPI

/// The precomputed JSON fragments, such as field names, that are the same for all values of a schema.
final class JSONLayout {
    let schema: Schema
    /// The bytes of the envelope that precede the payload. The array is empty for a nested schema or without schemas.
    let envelope: [UInt8]
    /// For each field, the bytes before its value, such as `,"id":`, and the layout of the value.
    let fields: [(prefix: SharedBytes, layout: JSONLayout)]
    let key: JSONLayout?
    let element: JSONLayout?
    /// A cache for `hasFields(of:)`: the last argument that was found to match `schema`. If the method receives the
    /// same object again, it skips the comparison of the fields.
    private var latestMatch: Schema?

    init(_ schema: Schema, envelope: [UInt8] = []) {
        self.schema = schema
        self.envelope = envelope
        fields = schema.fields.map { field in
            var prefix = ByteWriter(capacity: field.name.utf8.count + 4)
            if field.index > 0 { prefix.writeASCII(",") }
            prefix.writeJSONString(field.name)
            prefix.writeASCII(":")
            return (prefix.finish(), JSONLayout(field.schema))
        }
        key = schema.keySchema.map { JSONLayout($0) }
        element = schema.valueSchema.map { JSONLayout($0) }
    }

    /// Returns true if the struct schema `other` has the same fields as this layout. The latest match is cached,
    /// because a connector creates a new but equal schema whenever it rereads a table's definition. Without the cache,
    /// the fields would be compared for each record.
    func hasFields(of other: Schema) -> Bool {
        if other === schema || other === latestMatch { return true }
        guard schema.kind == .struct, other.fields == schema.fields else { return false }
        latestMatch = other
        return true
    }
}

extension Schema.Kind {
    var jsonName: String { self == .float32 ? "float" : self == .float64 ? "double" : rawValue }
}

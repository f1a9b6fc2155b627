internal import Bytes
package import ConnectAPI
internal import SQLClient
internal import TextFormats

/// The value with which a change event marks a large (TOAST) column that an update did not change
/// (docs/design/capture.md).
package struct ToastPlaceholder {
    static let defaultText = "__debezium_unavailable_value"
    /// The UUID that Debezium derives from `defaultText`, and uses as the placeholder in an array of UUIDs.
    private static let defaultUUID = "b68a35a7-17ad-35b3-af2a-ae46edb4545a"
    private static let textTypes = [
        "text", "character varying", "character", "citext", "bytea", "xml", "tsvector",
    ]

    private let text: String
    /// The values that represent the placeholder in each field type, such as string, bytes, array and map.
    private let forms: [Value]
    /// The placeholder as a Base64 string and as an array of that string. Schemaless converters return these forms.
    private let base64Forms: [Value]

    /// Returns the bytes that a value of `unavailable.value.placeholder` specifies, as text or after the prefix `hex:`.
    package static func bytes(ofSetting text: String) -> [UInt8] {
        guard text.hasPrefix("hex:") else { return Array(text.utf8) }
        return Array((#"\x"# + text.dropFirst(4)).utf8)[...].byteaContents ?? Array(text.utf8)
    }

    /// Creates the placeholder for a value of `unavailable.value.placeholder`.
    package init(_ setting: String) {
        let marker = Self.bytes(ofSetting: setting)
        text = marker[...].string
        let (string, bytes) = (Value.string(text), Value.bytes(marker))
        let base64 = Value.string(SharedBytes(marker).base64)
        base64Forms = [base64, .array([base64])]
        forms =
            [
                string, bytes, .array([string]), .array([bytes]),
                .map([MapEntry(key: string, value: string)]),
                .array(marker.map { .int32(Int32($0)) }),
                .array(marker.map { .int64(Int64($0)) }),
            ] + (text == Self.defaultText ? [.array([.string(Self.defaultUUID)])] : [])
    }

    func matches(_ value: Value) -> Bool { forms.contains(value) }

    /// Returns true if `value` is the placeholder, including the Base64 forms that a schemaless converter returns.
    package func matchesAfterConversion(_ value: Value) -> Bool {
        matches(value) || base64Forms.contains(value)
    }

    /// Returns a value of the column's type to insert instead of the placeholder, or nil if the placeholder is valid.
    func replacementValue(in column: TableColumn, schema: Schema) -> SQLValue? {
        let type = column.typeName
        if type.hasSuffix("[]") {
            return Self.textTypes.contains(String(type.dropLast(2))) ? nil : .text("{}")
        }
        if type.hasSuffix("hstore") {
            return PostgresText.hstore(.map([MapEntry(text, .null)])).map(SQLValue.text)
        }
        if type.hasPrefix("json") || schema.name == ValueEncoder.json {
            return .text(JSONValue.string(text).text())
        }
        let holdsText =
            column.kind == .text || column.kind == .bytes || Self.textTypes.contains(type)
        return holdsText ? nil : .null
    }
}

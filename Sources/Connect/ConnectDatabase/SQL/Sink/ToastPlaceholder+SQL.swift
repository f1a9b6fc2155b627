internal import ConnectAPI
internal import ConnectorKit
internal import SQLClient
internal import TextFormats

extension ToastPlaceholder {
    private static let textTypes = [
        "text", "character varying", "character", "citext", "bytea", "xml", "tsvector",
    ]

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

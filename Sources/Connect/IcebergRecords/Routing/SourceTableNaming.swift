internal import ConnectorKit
package import IcebergFormat

/// The Iceberg names of a database's tables. A schema becomes a namespace, and different names stay different.
package enum SourceTableNaming {
    /// The characters that a path cannot have, or that readers take for a part of a URL or of a glob pattern.
    private static let reserved = #"~/\?#%*[]{}"#.unicodeScalars

    /// Returns the identifier of a table. A reserved or control character becomes a tilde and two hexadecimal digits.
    /// So does the dot at the start of a name, and each dot of a schema, because a dot separates the levels.
    package static func table(schema: String, table: String) -> TableIdentifier {
        TableIdentifier(
            namespace: [escaped(schema, keepsDots: false)], name: escaped(table, keepsDots: true))
    }

    private static func escaped(_ name: String, keepsDots: Bool) -> String {
        name.hexEscaped(with: "~") { scalar, index in
            !reserved.contains(scalar) && scalar.value >= 0x20 && scalar.value != 0x7F
                && (scalar != "." || (index > 0 && keepsDots))
        }
    }
}

package import SQLClient

/// The qualified name of a table. In MySQL and MariaDB, the schema is the database.
package struct TableName: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var schema: String
    package var table: String

    package init(schema: String, table: String) { (self.schema, self.table) = (schema, table) }

    /// The name in the form `schema.table`, which the include and exclude lists match.
    package var description: String { "\(schema).\(table)" }

    package func quoted(for product: SQLProduct) -> String {
        product.quoted(schema) + "." + product.quoted(table)
    }

    package static func < (a: Self, b: Self) -> Bool { (a.schema, a.table) < (b.schema, b.table) }
}

package import TextFormats

/// The name of a table in a catalog.
package struct TableIdentifier: Hashable, Sendable, CustomStringConvertible {
    /// The levels of the namespace, from the outermost inward.
    package var namespace: [String]
    package var name: String

    package init(namespace: [String], name: String) {
        self.namespace = namespace
        self.name = name
    }

    /// Parses a dotted name such as `sales.orders`. Throws if a part is empty.
    package init(parsing text: String) throws(IcebergError) {
        let parts = text.unicodeScalars.split(separator: ".", omittingEmptySubsequences: false)
            .map { String($0) }
        guard let name = parts.last, !parts.contains("") else {
            throw IcebergError("'\(text)' is not a table name. Use a name such as sales.orders.")
        }
        self.init(namespace: parts.dropLast(), name: name)
    }

    package var description: String { (namespace + [name]).joined(separator: ".") }
    package var json: JSONValue { ["namespace": namespace, "name": name] }
}

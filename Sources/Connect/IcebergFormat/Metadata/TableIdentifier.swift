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

    package var description: String { (namespace + [name]).joined(separator: ".") }
    package var json: JSONValue { ["namespace": namespace, "name": name] }
}

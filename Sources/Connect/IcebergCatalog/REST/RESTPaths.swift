internal import ConnectAPI
internal import HTTP
internal import IcebergFormat

/// The URLs of a REST catalog's resources, like Java's `ResourcePaths`.
struct RESTPaths {
    private static let defaultSeparator = "%1F"

    let namespaces: String
    private let separator: String

    /// - Parameter properties: The properties after the server's configuration has been applied.
    init(uri: String, properties: CatalogProperties) throws(ConnectError) {
        // Some servers return these values percent-encoded, and others do not.
        func normalized(_ text: String) -> String {
            PercentEncoding.encode(PercentEncoding.decode(text.utf8) ?? text)
        }
        let prefix = (properties["prefix"] ?? "").pathSegments.filter { !$0.isEmpty }
        let base = try properties.url("uri") ?? uri
        namespaces = ([base, "v1"] + prefix.map(normalized) + ["namespaces"]).joined(separator: "/")
        separator = normalized(properties["namespace-separator"] ?? Self.defaultSeparator)
    }

    static func config(uri: String, warehouse: String?) -> String {
        "\(uri)/v1/config" + (warehouse.map { "?warehouse=" + PercentEncoding.encode($0) } ?? "")
    }

    /// Returns the URL of the tables in the namespace of a table.
    func tables(beside table: TableIdentifier) throws(ConnectError) -> String {
        guard !table.namespace.isEmpty else {
            throw ConnectError(
                .config, "The table name '\(table)' has no namespace, which a REST catalog needs.",
                remedy: "Set iceberg.tables to a name such as sales.\(table).")
        }
        let namespace = table.namespace.map(PercentEncoding.encode).joined(separator: separator)
        return "\(namespaces)/\(namespace)/tables"
    }

    func table(_ table: TableIdentifier) throws(ConnectError) -> String {
        try tables(beside: table) + "/" + PercentEncoding.encode(table.name)
    }
}

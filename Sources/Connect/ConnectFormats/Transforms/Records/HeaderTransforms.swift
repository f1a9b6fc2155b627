internal import ConnectAPI

/// The transform that removes all headers with certain keys.
final class DropHeaders: Transformation {
    private static let headers = ConfigKey.list("headers", "The keys of the headers to remove.")
        .nonEmpty().distinctNames()
    static let plugin = Plugin(
        PluginDescriptor(transform: "DropHeaders", "Removes headers.", [headers]),
        .transformation { DropHeaders($0) })

    private let keys: [String]

    private init(_ config: Config) { keys = config[Self.headers] }

    func apply(_ record: ConnectRecord) -> ConnectRecord? {
        var result = record
        result.headers.removeAll { keys.contains($0.key) }
        return result
    }
}

/// The transform that appends a constant header.
final class InsertHeader: Transformation {
    private static let key = ConfigKey.string("header", "The key of the header to insert.")
    private static let literal = ConfigKey.string(
        "value.literal", "The value of the header to insert. The type is inferred from the text.")
    static let plugin = Plugin(
        PluginDescriptor(transform: "InsertHeader", "Appends a header.", [key, literal]),
        .transformation { InsertHeader($0) })

    private let header: Header

    private init(_ config: Config) {
        header = Header(config[Self.key], SchemaAndValue(inferringFrom: config[Self.literal]))
    }

    func apply(_ record: ConnectRecord) -> ConnectRecord? {
        var result = record
        result.headers.append(header)
        return result
    }
}

internal import ConnectAPI
internal import Patterns

/// The transform that drops every record to which it applies. A predicate selects those records (KIP-585).
final class Filter: Transformation {
    static let plugin = Plugin(
        PluginDescriptor(transform: "Filter", "Drops the records that its predicate selects."),
        .transformation { _ in Filter() })

    func apply(_ record: ConnectRecord) -> ConnectRecord? { nil }
}

/// The predicate that selects records with a certain header.
final class HasHeaderKey: RecordPredicate {
    private static let name = ConfigKey.string("name", "The key of the header.").nonEmpty()
    static let plugin = Plugin(
        PluginDescriptor(
            transform: "predicates.HasHeaderKey", "Selects records that have a header.", [name]),
        .predicate { HasHeaderKey($0) })

    private let key: String

    private init(_ config: Config) { key = config[Self.name] }

    func test(_ record: ConnectRecord) -> Bool { record.headers.contains { $0.key == key } }
}

/// The predicate that selects records whose value is null.
final class RecordIsTombstone: RecordPredicate {
    static let plugin = Plugin(
        PluginDescriptor(
            transform: "predicates.RecordIsTombstone", "Selects records whose value is null."),
        .predicate { _ in RecordIsTombstone() })

    func test(_ record: ConnectRecord) -> Bool { record.value.value.isNull }
}

/// The predicate that selects records whose topic matches a regular expression.
final class TopicNameMatches: RecordPredicate {
    private static let pattern = TopicMatcher.regexConfigKey(
        "pattern", "The regular expression, which must match the whole topic.")
    static let plugin = Plugin(
        PluginDescriptor(
            transform: "predicates.TopicNameMatches", "Selects records by their topic.", [pattern]),
        .predicate { TopicNameMatches($0) })

    private var matcher: TopicMatcher

    private init(_ config: Config) { matcher = TopicMatcher(config[Self.pattern]) }

    func test(_ record: ConnectRecord) throws(ConnectError) -> Bool {
        try matcher.rewrite(record.topic) != nil
    }
}

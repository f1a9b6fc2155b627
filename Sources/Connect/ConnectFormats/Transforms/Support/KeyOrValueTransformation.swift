internal import ConnectAPI

/// A transform of either the key or the value. The transform is registered twice, as `Name$Key` and as `Name$Value`.
protocol KeyOrValueTransformation: SendableMetatype {
    static var descriptor: PluginDescriptor { get }

    init(_ config: Config) throws(ConnectError)

    /// Returns the new key or value. The method may also read `record` and add headers to it.
    mutating func apply(to data: SchemaAndValue, in record: inout ConnectRecord)
        throws(ConnectError) -> SchemaAndValue
}

extension KeyOrValueTransformation {
    static var plugins: [Plugin] {
        [true, false].map { isKey in
            var variant = descriptor
            variant.className += isKey ? "$Key" : "$Value"
            return Plugin(
                variant,
                .transformation { config throws(ConnectError) in
                    KeyOrValueAdapter(try Self(config), isKey: isKey)
                })
        }
    }
}

private final class KeyOrValueAdapter<Base: KeyOrValueTransformation>: Transformation {
    private var base: Base
    private let isKey: Bool

    init(_ base: Base, isKey: Bool) {
        self.base = base
        self.isKey = isKey
    }

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        var result = record
        let data = try base.apply(to: isKey ? record.key : record.value, in: &result)
        if isKey { result.key = data } else { result.value = data }
        return result
    }
}

extension PluginDescriptor {
    /// Creates the descriptor of a transform whose class is in the package `org.apache.kafka.connect.transforms`.
    init(
        transform name: String, _ summary: String, _ config: ConfigDefinition = [],
        usage: SettingUsage = SettingUsage()
    ) {
        self.init(
            className: "org.apache.kafka.connect.transforms.\(name)", summary: summary,
            config: config, usage: usage)
    }
}

extension ConfigKey<[String]> {
    /// Returns a list setting that rejects empty elements and, like Kafka, ignores duplicates.
    func distinctNames() -> Self {
        require("The list must not have empty elements.") { !$0.contains("") }.map { names in
            var seen: Set<String> = []
            return names.filter { seen.insert($0).inserted }
        }
    }
}

extension ConfigKey<String> {
    /// Limits a topic name template to 1,000 bytes, because each placeholder in it expands to a whole topic name.
    func limitedAsTopicTemplate() -> Self {
        require("The value must have at most 1000 bytes.") { $0.utf8.count <= 1_000 }
    }
}

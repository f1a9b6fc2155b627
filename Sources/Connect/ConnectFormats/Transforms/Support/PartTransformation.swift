internal import ConnectAPI

/// A transform of either the key or the value. It is registered twice, as `Name$Key` and as `Name$Value`.
protocol PartTransformation: SendableMetatype {
    static var descriptor: PluginDescriptor { get }

    init(_ config: Config) throws(ConnectError)

    /// Returns the new key or value. The method may also read `record` and add headers to it.
    mutating func apply(to data: SchemaAndValue, in record: inout ConnectRecord)
        throws(ConnectError) -> SchemaAndValue
}

extension PartTransformation {
    static var plugins: [Plugin] {
        [true, false].map { isKey in
            var variant = descriptor
            variant.className += isKey ? "$Key" : "$Value"
            return Plugin(
                variant,
                .transformation { config throws(ConnectError) in
                    PartAdapter(try Self(config), isKey: isKey)
                })
        }
    }
}

private final class PartAdapter<Base: PartTransformation>: Transformation {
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
    /// Describes a class in Kafka's package of transforms.
    init(transform name: String, _ summary: String, _ config: ConfigDefinition = []) {
        self.init(
            className: "org.apache.kafka.connect.transforms.\(name)", summary: summary,
            config: config)
    }
}

extension ConfigKey<Bool> {
    /// The setting that several transforms share (KIP-1040).
    static let replacesNull = boolean(
        "replace.null.with.default", default: true,
        "Whether the default of a field replaces a null value.")
}

extension ConfigKey<[String]> {
    /// Returns a setting that rejects empty elements and, like Kafka, ignores repeated ones.
    func distinctNames() -> Self {
        require("The list must not have empty elements.") { !$0.contains("") }.map { names in
            var seen: Set<String> = []
            return names.filter { seen.insert($0).inserted }
        }
    }
}

public import ClientRuntime
internal import Model
public import TextFormats

extension ConsumerConfiguration {
    /// Applies the supported consumer properties, except those of the group.
    ///
    /// - Returns: The names of the properties that this method does not read.
    @discardableResult
    public mutating func update(from properties: Properties) throws(ClientSetupError) -> [String] {
        var unread: [String] = []
        for property in properties.clientProperties {
            switch property.key {
            case "isolation.level": isolationLevel = try IsolationLevel(property: property.value)
            case "fetch.min.bytes": minBytes = try property.number()
            case "fetch.max.wait.ms": maxWait = .milliseconds(try property.number())
            case "fetch.max.bytes": maxBytes = try property.number()
            case "max.partition.fetch.bytes": partitionMaxBytes = try property.number()
            case "check.crcs": checksCRC = try property.flag()
            case "allow.auto.create.topics": allowsAutoTopicCreation = try property.flag()
            case "client.rack": rack = try property.identifier()
            case "auto.offset.reset": offsetReset = try Self.offsetReset(property)
            default: unread.append(property.key)
            }
        }
        return unread
    }

    /// Parses `auto.offset.reset`: `earliest`, `latest`, `none`, or `by_duration:` with a duration (KIP-1106).
    private static func offsetReset(
        _ property: ClientProperty
    ) throws(ClientSetupError) -> OffsetReset {
        let text = property.value
        switch text.lowercased() {
        case "earliest": return .earliest
        case "latest": return .latest
        case "none": return .none
        default:
            guard text.hasPrefix("by_duration:"),
                let length = ISO8601Duration.parse(String(text.dropFirst(12))), length >= .zero
            else {
                throw property.invalid("must be earliest, latest, none or by_duration:PnDTnHnMnS")
            }
            return .byDuration(length)
        }
    }
}

extension IsolationLevel {
    /// Parses the value of the `isolation.level` property.
    public init(property text: String) throws(ClientSetupError) {
        switch text {
        case "read_uncommitted": self = .readUncommitted
        case "read_committed": self = .readCommitted
        default:
            throw ClientSetupError(
                "isolation level \(text): must be read_committed or read_uncommitted")
        }
    }
}

public import ClientRuntime
internal import Model
public import TextFormats

extension ShareConfiguration {
    /// Applies the supported share consumer properties, except `group.id`.
    ///
    /// - Returns: The names of the properties that this method does not read.
    @discardableResult
    public mutating func update(from properties: Properties) throws(ClientSetupError) -> [String] {
        _ = try ClientProperty(key: "group.id", value: groupID.text).nonEmptyIdentifier()
        var unread: [String] = []
        for property in properties.clientProperties {
            switch property.key {
            case "fetch.min.bytes": minBytes = try property.number()
            case "fetch.max.wait.ms": maxWait = .milliseconds(try property.number())
            case "fetch.max.bytes": maxBytes = try property.number()
            case "max.poll.records": maxPollRecords = max(1, try property.number())
            case "max.poll.interval.ms":
                maxPollInterval = .milliseconds(max(1, try property.number()))
            case "check.crcs": checksCRC = try property.flag()
            case "allow.auto.create.topics": allowsAutoTopicCreation = try property.flag()
            case "client.rack": rack = try property.identifier()
            case "share.acknowledgement.mode":
                guard let mode = AcknowledgementMode(rawValue: property.value.lowercased()) else {
                    throw property.invalid("must be implicit or explicit")
                }
                acknowledgementMode = mode
            case "share.acquire.mode":
                switch property.value.lowercased() {
                case "batch_optimized": acquireMode = .batchOptimized
                case "record_limit": acquireMode = .recordLimit
                default: throw property.invalid("must be batch_optimized or record_limit")
                }
            default: unread.append(property.key)
            }
        }
        return unread
    }
}

internal import Client
internal import Configuration
internal import Model
internal import TextFormats
internal import ToolKit

extension ShareConfiguration {
    /// Applies the supported share consumer properties.
    mutating func apply(_ properties: Properties) throws(ToolFailure) {
        for key in properties.keys {
            guard let value = properties[key] else { continue }
            switch key {
            case "fetch.min.bytes": minBytes = try Self.number(key, value)
            case "fetch.max.wait.ms": maxWait = .milliseconds(try Self.number(key, value))
            case "fetch.max.bytes": maxBytes = try Self.number(key, value)
            case "max.poll.records": maxPollRecords = max(1, try Self.number(key, value))
            case "max.poll.interval.ms":
                maxPollInterval = .milliseconds(max(1, try Self.number(key, value)))
            case "check.crcs": checksCRC = value != "false"
            case "allow.auto.create.topics": allowsAutoTopicCreation = value != "false"
            case "client.rack": rack = Identifier(value)
            case "share.acknowledgement.mode":
                guard let mode = AcknowledgementMode(rawValue: value.lowercased()) else {
                    throw .failed("\(key)=\(value): must be implicit or explicit")
                }
                acknowledgementMode = mode
            case "share.acquire.mode":
                switch value.lowercased() {
                case "batch_optimized": acquireMode = .batchOptimized
                case "record_limit": acquireMode = .recordLimit
                default:
                    throw .failed("\(key)=\(value): must be batch_optimized or record_limit")
                }
            default: break
            }
        }
    }

    private static func number(_ key: String, _ value: String) throws(ToolFailure) -> Int {
        try ConsumerConfiguration.number(key, value)
    }

    /// Builds a share consumer's configuration from a tool's arguments. Throws if the group flag and `group.id` name
    /// different groups.
    static func fromArguments(
        _ flag: String, else defaultID: String, _ arguments: Arguments, _ properties: Properties
    ) throws(ToolFailure) -> ShareConfiguration {
        let given = arguments.value(flag)
        let id = given ?? properties["group.id"] ?? defaultID
        if let other = properties["group.id"], other != id {
            throw .usage(
                "The group ids provided in different places (directly using '--\(flag)', via "
                    + "'--command-property', or via '--command-config') do not match. Detected group "
                    + "ids: '\(id)', '\(other)'")
        }
        guard !id.isEmpty else { throw .failed("group.id=: must not be empty") }
        var settings = ShareConfiguration(groupID: Identifier(id))
        try settings.apply(properties)
        return settings
    }
}

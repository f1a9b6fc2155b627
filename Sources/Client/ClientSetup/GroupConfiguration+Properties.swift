public import ClientRuntime
internal import Model
public import TextFormats

extension GroupConfiguration {
    /// Applies the consumer group properties, except `group.id`.
    ///
    /// - Returns: The names of the properties that this method does not read.
    @discardableResult
    public mutating func update(from properties: Properties) throws(ClientSetupError) -> [String] {
        _ = try ClientProperty(key: "group.id", value: id.text).nonEmptyIdentifier()
        var unread: [String] = []
        for property in properties.clientProperties {
            switch property.key {
            case "group.protocol":
                guard let named = GroupProtocol(rawValue: property.value.lowercased()) else {
                    throw property.invalid("must be classic or consumer")
                }
                groupProtocol = named
            case "partition.assignment.strategy": assignors = try Self.assignors(property)
            case "group.remote.assignor": remoteAssignor = property.value
            case "group.instance.id": instanceID = try property.identifier()
            case "enable.auto.commit": commitsAutomatically = try property.flag()
            case "auto.commit.interval.ms":
                autoCommitInterval = .milliseconds(try property.number())
            case "session.timeout.ms": sessionTimeout = .milliseconds(try property.number())
            case "heartbeat.interval.ms":
                heartbeatInterval = .milliseconds(max(1, try property.number()))
            case "max.poll.interval.ms":
                maxPollInterval = .milliseconds(max(1, try property.number()))
            default: unread.append(property.key)
            }
        }
        return unread
    }

    /// Parses `partition.assignment.strategy`, which may list assignor names or Java class names.
    private static func assignors(_ property: ClientProperty) throws(ClientSetupError) -> [Assignor]
    {
        var found: [Assignor] = []
        for part in property.value.split(separator: ",") {
            let name = part.split(separator: ".").last ?? part
            let word = name.lowercased().filter { $0 != "-" && !$0.isWhitespace }
            let known = Assignor.allCases.first { assignor in
                let plain = assignor.rawValue.filter { $0 != "-" }
                return word == plain || word == plain + "assignor"
            }
            guard let known else {
                let all = Assignor.allCases.map(\.rawValue).joined(separator: ", ")
                throw property.invalid("must list assignors from \(all)")
            }
            found.append(known)
        }
        guard !found.isEmpty else { throw property.invalid("must list at least one assignor") }
        return found
    }
}

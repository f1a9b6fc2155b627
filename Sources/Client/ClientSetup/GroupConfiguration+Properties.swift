internal import Model
package import ClientRuntime
package import Settings
package import TextFormats

extension GroupConfiguration {
    package static let settings: [FieldSetting<Self>] = [
        .init(
            \.groupProtocol,
            .choice("group.protocol", of: [("classic", .classic), ("consumer", .consumer)])),
        .init(\.assignors, assignorsSetting),
        .init(\.remoteAssignor, .string("group.remote.assignor")),
        .init(\.instanceID, .identifier("group.instance.id")),
        .init(\.commitsAutomatically, .boolean("enable.auto.commit")),
        .init(\.autoCommitInterval, .protocolTimeout("auto.commit.interval.ms")),
        .init(\.sessionTimeout, .protocolTimeout("session.timeout.ms")),
        .init(\.heartbeatInterval, .interval("heartbeat.interval.ms")),
        .init(\.maxPollInterval, .interval("max.poll.interval.ms")),
    ]
    static let idSetting = ConfigKey.identifier("group.id", mayBeEmpty: false)

    /// The list may contain the names of assignors or of their Java classes.
    private static let assignorsSetting = ConfigKey<[Assignor]>(
        "partition.assignment.strategy",
        allowed: "a list of assignors from "
            + Assignor.allCases.map(\.rawValue).joined(separator: ", ")
    ) { text in
        let words = text.split(separator: ",").map { part in
            (part.split(separator: ".").last ?? part).lowercased().filter {
                $0 != "-" && !$0.isWhitespace
            }
        }
        let assignors = words.compactMap { word in
            Assignor.allCases.first { assignor in
                let plain = assignor.rawValue.filter { $0 != "-" }
                return word == plain || word == plain + "assignor"
            }
        }
        return words.isEmpty || assignors.count < words.count ? nil : assignors
    }

    /// Applies the consumer group properties, except `group.id`.
    ///
    /// - Returns: The names of the properties that this method does not read.
    @discardableResult
    package mutating func update(from properties: Properties) throws(ConfigError) -> [String] {
        _ = try Self.idSetting.parse(id.text)
        return try SettingsReader(properties).update(&self, by: Self.settings)
    }
}

extension ConfigKey<Duration> {
    /// Returns a setting for the interval of a timer. The value 0 means 1 millisecond.
    static func interval(_ name: String) -> Self {
        protocolTimeout(name).map { max($0, .milliseconds(1)) }
    }
}

internal import ClientRuntime
internal import ClientSetup
internal import MartletClient
internal import Settings
internal import StreamsRuntime
internal import TextFormats

/// The properties of an application's clients, separated by role as in Kafka's `StreamsConfig` (KIP-276).
struct ClientProperties {
    private let kafka: KafkaConfiguration
    private let resolved: [(role: ClientRole, configuration: ResolvedConfiguration)]

    /// Validates the properties of every role, and reads the files that they name.
    init(_ kafka: KafkaConfiguration) throws {
        self.kafka = kafka
        resolved = try ClientRole.allCases.map { role in
            var own = kafka
            own.properties = [:]
            for prefix in role.prefixes {
                for (key, value) in kafka.properties {
                    let property = Property(key)
                    if property.prefix == prefix, role.reads(property.name) {
                        own.properties[property.name] = value
                    }
                }
            }
            do { return (role, try ResolvedConfiguration(own)) } catch {
                throw ApplicationError(
                    .invalidConfiguration,
                    "The settings of the \(role.rawValue) client are invalid. \(error)")
            }
        }
    }

    subscript(role: ClientRole) -> ResolvedConfiguration {
        guard let found = resolved.first(where: { $0.role == role }) else {
            preconditionFailure("the initializer resolves every role")
        }
        return found.configuration
    }

    /// Returns a message for each property or typed field that is unsafe or has no effect.
    func warnings(isExactlyOnce: Bool) -> [String] {
        var warnings = kafka.properties.sorted(by: <).compactMap { key, value in
            warning(about: Property(key), value: value)
        }
        if kafka.consumer.commitsAutomatically != nil || kafka.consumer.groupProtocol != nil {
            warnings.append(
                "The fields commitsAutomatically and groupProtocol have no effect on a Streams application."
            )
        }
        if kafka.operationTimeout != nil {
            warnings.append("The field operationTimeout has no effect. Set taskTimeout instead.")
        }
        for (role, configuration) in resolved {
            var own = configuration.securityWarnings
            if isExactlyOnce, role.isConsumer,
                configuration.properties["isolation.level"] == "read_uncommitted"
            {
                own.append(
                    "isolation.level has no effect, because exactly-once processing reads only committed records."
                )
            }
            for warning in own where !warnings.contains(warning) { warnings.append(warning) }
        }
        return warnings
    }

    private func warning(about property: Property, value: String) -> String? {
        let (name, key) = (property.name, property.prefix + property.name)
        if name == "group.protocol", value.lowercased() == "streams" { return nil }
        if let reason = Self.reasonsForNoEffect[name] { return "\(key) has no effect. \(reason)" }
        let roles = ClientRole.allCases.filter {
            $0.prefixes.contains(property.prefix) && $0.reads(name)
        }
        guard !roles.isEmpty else {
            if StreamsConfiguration.ownPropertyNames.contains(name) {
                return
                    "\(key) has no effect. Pass \(name) to StreamsConfiguration(properties:), or set its field."
            }
            let known = ResolvedConfiguration.knownNames + StreamsConfiguration.ownPropertyNames
            return known.contains(name)
                ? "\(key) has no effect, because no client of a Streams application reads it with this prefix."
                : Setting.unknownNameWarning(name, among: known, prefix: property.prefix)
        }
        guard kafka.fieldsAsProperties[name] != nil else { return nil }
        return "\(key) has no effect, because a field of the KafkaConfiguration overrides it."
    }

    /// The client properties that a Streams application controls itself, with the reasons.
    fileprivate static let reasonsForNoEffect: [String: String] = {
        var reasons = [
            "group.id": "The application ID is the group ID.",
            "transactional.id": "Each thread derives its transactional ID from the application ID.",
            "default.api.timeout.ms": "Set task.timeout.ms instead.",
            "allow.auto.create.topics": "The consumers never create topics.",
        ]
        for name in ["num.standby.replicas", "session.timeout.ms", "heartbeat.interval.ms"] {
            reasons[name] = "Set the group's streams.\(name) on the brokers."
        }
        for name in ["group.protocol", "group.instance.id"] {
            reasons[name] = "Threads are dynamic members of a streams group (KIP-1071)."
        }
        for name in ["enable.auto.commit", "auto.commit.interval.ms"] {
            reasons[name] = "Threads commit every commit.interval.ms."
        }
        return reasons
    }()
}

/// The key of a client property, split into the prefix of its roles and its name.
private struct Property {
    /// The prefix, or an empty string for a property of all roles.
    let prefix: String
    let name: String

    init(_ key: String) {
        prefix =
            ClientRole.allCases.flatMap(\.prefixes).first { !$0.isEmpty && key.hasPrefix($0) } ?? ""
        name = String(key.dropFirst(prefix.count))
    }
}

extension ClientRole {
    /// The prefixes of the role's properties. A later prefix takes precedence.
    fileprivate var prefixes: [String] {
        switch self {
        case .mainConsumer: ["", "consumer.", "main.consumer."]
        case .restoreConsumer: ["", "consumer.", "restore.consumer."]
        case .globalConsumer: ["", "consumer.", "global.consumer."]
        case .producer: ["", "producer."]
        case .admin: ["", "admin."]
        }
    }

    var isConsumer: Bool { prefixes.contains("consumer.") }

    /// Returns true if a client with this role applies the property.
    fileprivate func reads(_ name: String) -> Bool {
        guard ClientProperties.reasonsForNoEffect[name] == nil else { return false }
        if ResolvedConfiguration.isConnectionProperty(name) { return true }
        if name == "auto.offset.reset" || name == StreamsConfiguration.maxPollInterval.name {
            return self == .mainConsumer
        }
        if self == .producer {
            return ProducerConfiguration.settings.contains { $0.entry.name == name }
        }
        return isConsumer && ConsumerConfiguration.settings.contains { $0.entry.name == name }
    }
}

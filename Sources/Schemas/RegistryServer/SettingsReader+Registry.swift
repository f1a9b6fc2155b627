internal import ClientRuntime
internal import ClientSetup
internal import Model
internal import RegistryCore
internal import Settings
internal import TextFormats

extension SettingsReader {
    /// The known setting names that are not in the table of `RegistrySettings`.
    private static let otherNames = [
        "listeners", "host.name", "inter.instance.protocol", "leader.eligibility",
        "master.eligibility",
        "kafkastore.topic.replication.factor", "kafkagroup.session.timeout.ms",
        "kafkagroup.heartbeat.interval.ms", "access.control.allow.origin",
        "access.control.allow.methods", "allowed.hosts",
        "kafkastore.bootstrap.servers", "kafkastore.security.protocol", "authentication.method",
        "authentication.bootstrap.servers", "authentication.security.protocol",
        "authentication.sasl.mechanisms", "authentication.roles", "config.providers",
    ]
    private static let prefixes = [
        "ssl.", "kafkastore.ssl.", "kafkastore.sasl.", "kafkastore.topic.config.",
        "authentication.ssl.",
        "config.providers.",
    ]
    /// The settings that are common in Confluent's configuration files and that are ignored without a warning.
    private static let namesWithoutEffect = [
        "debug", "kafkastore.timeout.ms", "kafkastore.init.timeout.ms", "kafkastore.group.id",
        "authentication.realm",
    ]

    func commaSeparatedValues(_ name: String) -> [String] {
        self[name]?.split(separator: ",").map(\.trimmed) ?? []
    }

    /// Reads the Kafka client settings under `section`. Returns nil if it names no bootstrap servers.
    ///
    /// - Parameter requiresSASL: True for a client whose credentials are supplied later.
    func clientConfiguration(_ section: String, requiresSASL: Bool = false, warn: (String) -> Void)
        throws(ConfigError) -> ClientConfiguration?
    {
        let urls = commaSeparatedValues(section + "bootstrap.servers")
        guard let first = urls.first else { return nil }
        var security = Properties(allValues.withPrefix(section))
        // Confluent's registry accepts addresses such as `SASL_SSL://host:9092`.
        let scheme = first.firstRange(of: "://").map { String(first[..<$0.lowerBound]) }
        let implied = scheme.flatMap { name in
            SecurityProtocol.allCases.first { $0.name == name }?.name
        }
        let name =
            self[section + "security.protocol"] ?? implied
            ?? (requiresSASL ? "SASL_PLAINTEXT" : "PLAINTEXT")
        security["security.protocol"] = name
        if requiresSASL {
            guard
                let withoutSASL = ["SASL_PLAINTEXT": "PLAINTEXT", "SASL_SSL": "SSL"][
                    name.uppercased()]
            else {
                throw invalid(section + "security.protocol", allowed: "SASL_PLAINTEXT or SASL_SSL")
            }
            security["security.protocol"] = withoutSASL
        }
        let addresses = urls.map { url in
            url.firstRange(of: "://").map { String(url[$0.upperBound...]) } ?? url
        }
        do {
            var client = ClientConfiguration(
                bootstrapServers: try ServerAddress.list(addresses.joined(separator: ",")))
            client.clientID = "schema-registry"
            try client.updateSecurity(from: security, jaasFile: JavaOptions.jaasFile, warn: warn)
            return client
        } catch {
            throw ConfigError(prefix + section + "*", "\(prefix)\(section)*: \(error)")
        }
    }

    func serverTLS() throws(ConfigError) -> TLSSettings {
        var values = allValues
        let clientAuth = (self["ssl.client.authentication"] ?? self["ssl.client.auth"])?
            .lowercased()
        values["ssl.client.auth"] =
            ["true": "required", "false": "none"][clientAuth ?? "false"] ?? clientAuth
        let tls: TLSSettings
        do { tls = try TLSSettings { [values] in values[$0] } } catch {
            throw ConfigError(prefix + error.name, value: error.value, allowed: error.allowed)
        }
        guard tls.keyStore != nil else {
            let name = prefix + "ssl.keystore.location"
            throw ConfigError(name, "\(name) is missing. An https listener needs a certificate.")
        }
        return tls
    }

    /// Throws if the properties file configures access control that this registry would not enforce.
    func rejectUnsupportedProtection() throws(ConfigError) {
        let name = allValues.keys.sorted().first { name in
            guard let value = self[name] else { return false }
            return name == "authentication.roles" && !["*", "**"].contains(value)
                || name.hasSuffix("resource.extension.class")
                    && value.lowercased().contains("security")
                || name.hasSuffix("authorizer.class") || name == "rest.servlet.initializor.classes"
        }
        guard let name else { return }
        throw ConfigError(
            prefix + name,
            "\(prefix)\(name)=\(self[name] ?? ""): is not supported. Remove this setting, set "
                + "\(prefix)authentication.method=BASIC, and grant access with the cluster's ACLs.")
    }

    var unknownNameWarnings: [String] {
        let known = Self.otherNames + RegistrySettings.table.map(\.entry.name)
        return Set(allValues.keys).subtracting(known + Self.namesWithoutEffect).sorted()
            .filter { !Self.prefixes.contains(where: $0.hasPrefix) }
            .map { Setting.unknownNameWarning($0, among: known, prefix: prefix) }
    }
}

extension RegistrySettings {
    /// The registry's settings. Each deprecated name is listed before its replacement, so that the replacement wins.
    static let table: [FieldSetting<Self>] = [
        .init(\.topic, .identifier("kafkastore.topic")),
        .init(\.groupID, .identifier("group.id")),
        .init(\.groupID, .identifier("schema.registry.group.id")),
        .init(\.defaultLevel, .choice("avro.compatibility.level")),
        .init(\.defaultLevel, .choice("schema.compatibility.level")),
        .init(\.validatesFields, .boolean("schema.validate.fields")),
        .init(\.allowsModeChanges, .boolean("mode.mutability")),
        .init(\.schemaBytesMax, .int("schema.max.bytes", in: 1...8 << 20)),
        .init(\.searchLimitDefault, .int("schema.search.default.limit", minimum: 1)),
        .init(\.searchLimitMax, .int("schema.search.max.limit", minimum: 1)),
    ]
}

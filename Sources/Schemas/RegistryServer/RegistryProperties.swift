internal import ClientRuntime
internal import ClientSetup
internal import Configuration
internal import Model
internal import TextFormats

/// The registry's part of a properties file, with the parsers for its values. An empty value counts as unset.
struct RegistryProperties {
    private static let names = [
        "listeners", "host.name", "inter.instance.protocol", "leader.eligibility",
        "master.eligibility",
        "schema.registry.group.id", "group.id", "schema.compatibility.level",
        "avro.compatibility.level",
        "schema.validate.fields", "schema.max.bytes", "schema.search.default.limit",
        "schema.search.max.limit", "mode.mutability", "kafkastore.topic",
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
    /// The settings that are common in files for Confluent's registry, and that need no warning.
    private static let namesWithoutEffect = [
        "debug", "kafkastore.timeout.ms", "kafkastore.init.timeout.ms", "kafkastore.group.id",
        "authentication.realm",
    ]

    /// The prefix of all names in the file.
    let prefix: String
    private let values: Properties

    init(_ properties: Properties, prefix: String) {
        (self.prefix, values) = (prefix, properties.section(prefix))
    }

    subscript(name: String) -> String? {
        values[name].map(Self.trimmed).flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Returns `name`, or its deprecated alias if `name` is unset.
    func name(_ name: String, formerly alias: String) -> String { self[name] == nil ? alias : name }

    func property(_ name: String) -> ClientProperty {
        ClientProperty(key: prefix + name, value: self[name] ?? "")
    }

    func section(_ prefix: String) -> Properties { values.section(prefix) }

    func list(_ name: String) -> [String] {
        self[name]?.split(separator: ",").map { Self.trimmed(String($0)) } ?? []
    }

    func flag(_ name: String) throws(ClientSetupError) -> Bool? {
        self[name] == nil ? nil : try property(name).flag()
    }

    func number(_ name: String, in range: ClosedRange<Int>) throws(ClientSetupError) -> Int? {
        self[name] == nil ? nil : try property(name).number(in: range)
    }

    /// Returns a value in lower case.
    func choice(_ name: String, of choices: [String]) throws(ClientSetupError) -> String? {
        guard let value = self[name]?.lowercased() else { return nil }
        guard choices.contains(value) else {
            throw property(name).invalid("must be one of \(choices.joined(separator: ", "))")
        }
        return value
    }

    /// Reads the Kafka client settings under `section`. Returns nil if it names no bootstrap servers.
    ///
    /// - Parameter requiresSASL: True for a client whose credentials are supplied later.
    func client(_ section: String, requiresSASL: Bool = false, warn: (String) -> Void)
        throws(ClientSetupError) -> ClientConfiguration?
    {
        let urls = list(section + "bootstrap.servers")
        guard let first = urls.first else { return nil }
        var security = self.section(section)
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
                throw property(section + "security.protocol").invalid(
                    "must be SASL_PLAINTEXT or SASL_SSL")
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
            throw ClientSetupError("\(prefix)\(section)*: \(error)")
        }
    }

    /// Reads the TLS settings of the HTTPS listeners.
    func serverTLS() throws(ClientSetupError) -> TLSSettings {
        var values = values
        let clientAuth = (self["ssl.client.authentication"] ?? self["ssl.client.auth"])?
            .lowercased()
        values["ssl.client.auth"] =
            ["true": "required", "false": "none"][clientAuth ?? "false"] ?? clientAuth
        let tls: TLSSettings
        do { tls = try TLSSettings { [values] in values[$0] } } catch {
            throw ClientSetupError("\(prefix)\(error)")
        }
        guard tls.keyStore != nil else {
            throw ClientSetupError(
                "\(prefix)ssl.keystore.location is missing. An https listener needs a certificate.")
        }
        return tls
    }

    /// Throws if the file asks for access control that this registry would not enforce.
    func rejectUnsupportedProtection() throws(ClientSetupError) {
        let name = values.keys.first { name in
            guard let value = self[name] else { return false }
            return name == "authentication.roles" && !["*", "**"].contains(value)
                || name.hasSuffix("resource.extension.class")
                    && value.lowercased().contains("security")
                || name.hasSuffix("authorizer.class") || name == "rest.servlet.initializor.classes"
        }
        guard let name else { return }
        throw property(name).invalid(
            "is not supported. Remove it, set \(prefix)authentication.method=BASIC, "
                + "and grant access with the cluster's ACLs."
        )
    }

    var unknownNameWarnings: [String] {
        values.keys.filter { name in
            !Self.names.contains(name) && !Self.namesWithoutEffect.contains(name)
                && !Self.prefixes.contains(where: name.hasPrefix)
        }.map { name in
            let distances = Self.names.compactMap { known in
                EditDistance.levenshtein.between(name, known, limit: name.utf8.count / 3).map {
                    ($0, known)
                }
            }
            let hint = distances.min(by: <).map { " Did you mean \(prefix)\($0.1)?" } ?? ""
            return "\(prefix)\(name) is unknown and has no effect.\(hint)"
        }
    }

    private static func trimmed(_ text: String) -> String {
        String(text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
    }
}

extension Properties {
    /// Returns the properties whose names start with `prefix`, without it.
    fileprivate func section(_ prefix: String) -> Properties {
        var section = Properties()
        for key in keys where key.hasPrefix(prefix) {
            section[String(key.dropFirst(prefix.count))] = self[key]
        }
        return section
    }
}

public import Model

extension TLSSettings {
    /// Parses the `ssl.*` settings of a listener or client, and validates their combinations as Kafka does.
    ///
    /// - Parameter text: Returns a setting's value, or nil or an empty string if it is unset.
    /// - Throws: ``ConfigError`` if a setting or a combination of settings is invalid.
    public init(reading text: @escaping (String) -> String?) throws(ConfigError) {
        self.init()
        let reader = TLSSettingsReader(text: text)
        keyStore = try reader.readKeyStore()
        if case .pkcs12File = keyStore { keyPassword = reader.value("ssl.key.password") }
        trustStore = try reader.readTrustStore()
        let wanted = reader.value("ssl.client.auth") ?? "none"
        guard let clientCertificate = ClientCertificate(rawValue: wanted) else {
            throw ConfigError(
                "ssl.client.auth", value: wanted, allowed: "none, requested or required")
        }
        self.clientCertificate = clientCertificate
        versions = try reader.versions()
        cipherSuites = SettingKind.entries(reader.value("ssl.cipher.suites") ?? "")
        checksHostNames = try reader.checksHostNames()
        allowsDNChanges = reader.value("ssl.allow.dn.changes") == "true"
        allowsSANChanges = reader.value("ssl.allow.san.changes") == "true"
        try reader.rejectJavaClasses()
    }

    /// Returns warnings about configured TLS protocol versions that are unsupported and therefore ignored.
    public static func warnings(reading text: @escaping (String) -> String?) -> [String] {
        let reader = TLSSettingsReader(text: text)
        var warnings: [String] = []
        let ignored = SettingKind.entries(reader.value("ssl.enabled.protocols") ?? "")
            .filter { Version(rawValue: $0) == nil }
        if !ignored.isEmpty {
            warnings.append(
                "ssl.enabled.protocols: Ignoring \(ignored.joined(separator: ", ")). "
                    + "Only TLSv1.2 and TLSv1.3 are supported. Remove the others from the list.")
        }
        if let name = reader.value("ssl.protocol"), TLSSettingsReader.isLegacyProtocol(name) {
            warnings.append(
                "ssl.protocol: Ignoring \(name), which is not supported. "
                    + "The versions in ssl.enabled.protocols are used. Remove the setting.")
        }
        return warnings
    }
}

private struct TLSSettingsReader {
    let text: (String) -> String?

    func value(_ name: String) -> String? { text(name).flatMap { $0.isEmpty ? nil : $0 } }

    private func format(_ name: String) throws(ConfigError) -> String {
        let format = (value(name) ?? "JKS").uppercased()
        guard ["PEM", "PKCS12", "JKS", "JCEKS"].contains(format) else {
            throw ConfigError(name, value: format, allowed: "PEM, PKCS12, JKS or JCEKS")
        }
        return format
    }

    private func reject(_ name: String, _ allowed: String) -> ConfigError {
        // Many of these settings are secrets, so the error never includes the value.
        ConfigError(name, value: value(name).map { _ in Password.mask }, allowed: allowed)
    }

    func readKeyStore() throws(ConfigError) -> TLSSettings.Store? {
        let isPEM = try format("ssl.keystore.type") == "PEM"
        let (path, password) = (value("ssl.keystore.location"), value("ssl.keystore.password"))
        let keyPassword = value("ssl.key.password")
        let (key, chain) = (value("ssl.keystore.key"), value("ssl.keystore.certificate.chain"))
        if key != nil || chain != nil {
            guard isPEM else {
                throw reject(
                    key == nil ? "ssl.keystore.certificate.chain" : "ssl.keystore.key",
                    "unset unless ssl.keystore.type is PEM")
            }
            guard path == nil else {
                throw reject("ssl.keystore.location", "unset when ssl.keystore.key is set")
            }
            guard let key else {
                throw reject("ssl.keystore.key", "set with the certificate chain")
            }
            guard let chain else {
                throw reject("ssl.keystore.certificate.chain", "set with ssl.keystore.key")
            }
            return .pemText(key + "\n" + chain, password: keyPassword)
        }
        guard let path else {
            guard password == nil else {
                throw reject("ssl.keystore.location", "set when ssl.keystore.password is set")
            }
            return nil
        }
        if isPEM {
            guard password == nil else {
                throw reject(
                    "ssl.keystore.password",
                    "unset for PEM. Use ssl.key.password for an encrypted key")
            }
            return .pemFile(path, password: keyPassword)
        }
        guard password != nil else {
            throw reject("ssl.keystore.password", "set when ssl.keystore.location is set")
        }
        return .pkcs12File(path, password: password)
    }

    func readTrustStore() throws(ConfigError) -> TLSSettings.Store? {
        let isPEM = try format("ssl.truststore.type") == "PEM"
        let (path, password) = (value("ssl.truststore.location"), value("ssl.truststore.password"))
        let certificates = value("ssl.truststore.certificates")
        if certificates != nil, !isPEM {
            throw reject("ssl.truststore.certificates", "unset unless ssl.truststore.type is PEM")
        }
        if certificates != nil, path != nil {
            throw reject(
                "ssl.truststore.location", "unset when ssl.truststore.certificates is set")
        }
        if password != nil, isPEM {
            throw reject("ssl.truststore.password", "unset for PEM")
        }
        if let certificates { return .pemText(certificates, password: nil) }
        guard let path else {
            guard password == nil else {
                throw reject("ssl.truststore.location", "set when ssl.truststore.password is set")
            }
            return nil
        }
        return isPEM ? .pemFile(path, password: nil) : .pkcs12File(path, password: password)
    }

    /// Whether `name` is an obsolete `SSLContext` algorithm. Java still negotiates `ssl.enabled.protocols` with it.
    static func isLegacyProtocol(_ name: String) -> Bool {
        ["ssl", "sslv2", "sslv3", "tlsv1", "tlsv1.1"].contains(name.lowercased())
    }

    func versions() throws(ConfigError) -> Set<TLSSettings.Version> {
        if let preferred = value("ssl.protocol"), !Self.isLegacyProtocol(preferred),
            !["tls", "tlsv1.2", "tlsv1.3"].contains(preferred.lowercased())
        {
            throw ConfigError("ssl.protocol", value: preferred, allowed: "TLSv1.2 or TLSv1.3")
        }
        guard let list = value("ssl.enabled.protocols") else {
            return Set(TLSSettings.Version.allCases)
        }
        // RFC 8996 deprecates all older versions.
        let versions = Set(SettingKind.entries(list).compactMap(TLSSettings.Version.init))
        guard !versions.isEmpty else {
            throw ConfigError(
                "ssl.enabled.protocols", value: list, allowed: "a list with TLSv1.2 or TLSv1.3")
        }
        return versions
    }

    func checksHostNames() throws(ConfigError) -> Bool {
        let name = "ssl.endpoint.identification.algorithm"
        // An explicit empty value disables host name verification.
        switch (text(name) ?? "https").lowercased() {
        case "": return false
        case "https": return true
        case let other:
            throw ConfigError(
                name, value: other, allowed: "https, or empty to disable host name verification")
        }
    }

    /// Rejects custom Java SSL engine factories, security providers and trust managers, which Martlet cannot run.
    func rejectJavaClasses() throws(ConfigError) {
        let defaults = [
            "SunJSSE", "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory",
        ]
        for name in ["ssl.engine.factory.class", "ssl.provider"] {
            if let found = value(name), !defaults.contains(found) {
                throw ConfigError(
                    name, value: found, allowed: "unset, because Martlet uses OpenSSL")
            }
        }
        // A custom trust manager, such as SPIFFE's, may reject certificates that the trust store accepts.
        let name = "ssl.trustmanager.algorithm"
        if let found = value(name),
            !["pkix", "sunpkix", "sunx509", "x509", "x.509"].contains(found.lowercased())
        {
            throw ConfigError(
                name, value: found, allowed: "PKIX or SunX509, because Martlet uses OpenSSL")
        }
    }
}

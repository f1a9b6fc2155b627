internal import Configuration
internal import Model
internal import TextFormats
internal import ToolKit

extension ContainerConfiguration {
    /// The directories in which Bitnami's image looks for configuration files and certificates.
    var bitnamiConfigDirectories: [String] {
        [
            environment["KAFKA_MOUNTED_CONF_DIR"] ?? "/bitnami/kafka/config",
            "/opt/bitnami/kafka/config",
        ]
    }

    private func bitnamiFile(_ name: String) -> String? {
        bitnamiConfigDirectories.map { "\($0)/\(name)" }.first(where: host.exists)
    }

    /// True if the listeners are configured with Bitnami's `KAFKA_CFG_` variables. Other Bitnami variables alone must
    /// not enable Bitnami's defaults, such as its well-known password.
    private var hasBitnamiListeners: Bool {
        environment["KAFKA_CFG_LISTENERS"] != nil
            || environment["KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP"] != nil
    }

    /// Applies a mounted `kafka_jaas.conf` to the listeners that have no JAAS configuration.
    mutating func loadBitnamiJAASFile() throws(ToolFailure) {
        guard let path = bitnamiFile("kafka_jaas.conf") else { return }
        let text = try host.read(path)
        do { properties.applyJAASConfig(from: try JAASConfigFile(parsing: text)) } catch {
            throw .failed("\(path) is not a JAAS configuration: \(error)")
        }
    }

    /// Translates the SASL and TLS environment variables of Bitnami's Kafka image to broker settings.
    mutating func applyBitnamiSecurity() throws(ToolFailure) {
        try checkPlaintextListeners()
        if listenerNames.contains(where: { securityProtocol(of: $0)?.isEncrypted == true }) {
            try configureTLS()
        }
        try configureSASL()
    }

    /// Throws if the container's environment variables configure authentication that no listener would enforce.
    private mutating func checkPlaintextListeners() throws(ToolFailure) {
        guard isBroker else { return }
        let listeners = listenerNames.filter { !controllerListenerNames.contains($0) }
        let allowance = environment["ALLOW_PLAINTEXT_LISTENER"]?.lowercased()
        let isAllowed = ["yes", "true", "1"].contains(allowance ?? "")
        if allowance != nil, !isAllowed,
            let open = listeners.first(where: { securityProtocol(of: $0) == .plaintext })
        {
            throw .failed(
                "Listener \(open) uses PLAINTEXT, but ALLOW_PLAINTEXT_LISTENER is disabled. Set it "
                    + "to yes, or secure the listener in KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP.")
        }
        guard try !clientUsers().isEmpty,
            listeners.allSatisfy({ securityProtocol(of: $0) == .plaintext })
        else { return }
        let problem =
            "Client users are configured, but no listener uses SASL, so clients are not "
            + "authenticated."
        guard isAllowed else {
            throw .failed(
                "\(problem) Map a listener to SASL_PLAINTEXT or SASL_SSL in "
                    + "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP, or set "
                    + "ALLOW_PLAINTEXT_LISTENER=yes to accept anonymous clients.")
        }
        notices.append(problem)
    }

    // MARK: TLS

    private mutating func configureTLS() throws(ToolFailure) {
        for listener in listenerNames {
            let key = "listener.name.\(listener.lowercased()).ssl.client.auth"
            if let mode = environment["KAFKA_TLS_\(listener)_CLIENT_AUTH"] {
                properties[key] = mode
            }
            // In Kafka, only a listener's own setting requires certificates on SASL_SSL (KIP-684).
            guard securityProtocol(of: listener) == .ssl else { continue }
            if let mode = environment["KAFKA_TLS_CLIENT_AUTH"] {
                setDefault(key, mode)
            } else if hasBitnamiListeners, properties["ssl.client.auth"] == nil {
                setDefault(key, "required")
            }
        }
        let type = environment["KAFKA_TLS_TYPE"]?.uppercased() ?? "JKS"
        let isPEM = type == "PEM"
        let password = environment["KAFKA_CERTIFICATE_PASSWORD"]
        if let password { setDefault("ssl.key.password", password) }

        if !hasKey(endingIn: "ssl.keystore.location", "ssl.keystore.key") {
            setDefault("ssl.keystore.type", type)
            if isPEM {
                properties["ssl.keystore.key"] = try host.read(certificate("kafka.keystore.key"))
                properties["ssl.keystore.certificate.chain"] = try host.read(
                    certificate("kafka.keystore.pem"))
            } else {
                properties["ssl.keystore.location"] = try certificate("kafka.keystore.jks")
            }
        }
        if !hasKey(endingIn: "ssl.truststore.location", "ssl.truststore.certificates"),
            hasBitnamiListeners
        {
            // Without a trust store, any certificate of a public authority would pass client authentication.
            setDefault("ssl.truststore.type", type)
            properties["ssl.truststore.location"] =
                if let path = environment["KAFKA_TLS_TRUSTSTORE_FILE"] { path } else {
                    try certificate("kafka.truststore.\(isPEM ? "pem" : "jks")")
                }
        }
        for store in ["keystore", "truststore"]
        where properties["ssl.\(store).location"] != nil
            && properties["ssl.\(store).type"]?.uppercased() != "PEM"
        {
            if let password { setDefault("ssl.\(store).password", password) }
        }
    }

    private func hasKey(endingIn suffixes: String...) -> Bool {
        properties.keys.contains { key in suffixes.contains(where: key.hasSuffix) }
    }

    private func certificate(_ name: String) throws(ToolFailure) -> String {
        guard let path = bitnamiFile("certs/\(name)") else {
            throw .failed(
                "A listener uses TLS, but \(name) is missing. Mount it in "
                    + "\(bitnamiConfigDirectories[1])/certs.")
        }
        return path
    }

    // MARK: SASL

    private func clientUsers() throws(ToolFailure) -> [SASLUser] {
        func values(_ names: String...) -> [String] {
            (names.compactMap { environment[$0] }.first ?? "")
                .split { $0 == "," || $0 == ";" || $0.isWhitespace }.map(String.init)
        }
        let names = values("KAFKA_CLIENT_USERS", "KAFKA_CLIENT_USER", "KAFKA_BROKER_USER")
        let passwords = values(
            "KAFKA_CLIENT_PASSWORDS", "KAFKA_CLIENT_PASSWORD", "KAFKA_BROKER_PASSWORD")
        if names.isEmpty, passwords.count == 1 {
            return [SASLUser(name: "user", password: passwords[0])]
        }
        guard names.count == passwords.count else {
            throw .failed(
                "KAFKA_CLIENT_USERS lists \(names.count) users, but KAFKA_CLIENT_PASSWORDS lists "
                    + "\(passwords.count) passwords. Give each user one password.")
        }
        return zip(names, passwords).map { SASLUser(name: $0, password: $1) }
    }

    /// Returns the SASL user that the `PREFIX_USER` and `PREFIX_PASSWORD` environment variables define. Returns nil if
    /// no password is set and `usesDefaults` is false.
    private mutating func nodeUser(
        _ prefix: String, defaultName: String, clients: [SASLUser], usesDefaults: Bool
    ) throws(ToolFailure) -> SASLUser? {
        let name = environment["\(prefix)_USER"] ?? defaultName
        let client = clients.first { $0.name == name }
        guard let password = environment["\(prefix)_PASSWORD"] else {
            guard usesDefaults else { return nil }
            return client ?? defaultUser(name, variable: "\(prefix)_PASSWORD")
        }
        guard client == nil || client?.password == password else {
            throw .failed(
                "\(prefix)_PASSWORD and KAFKA_CLIENT_PASSWORDS give the user \(name) different "
                    + "passwords. Use another name in \(prefix)_USER.")
        }
        return SASLUser(name: name, password: password)
    }

    private mutating func defaultUser(_ name: String, variable: String) -> SASLUser {
        notices.append(
            "The user \(name) has the well-known default password of Bitnami's image. "
                + "Set \(variable).")
        return SASLUser(name: name, password: "bitnami")
    }

    private mutating func configureSASL() throws(ToolFailure) {
        let listeners = listenerNames.filter { securityProtocol(of: $0)?.usesSASL == true }
        let hasJAASFile =
            environment["KAFKA_OPTS"]?.contains("java.security.auth.login.config") == true
        // The generated controller user is not the user's JAAS configuration.
        let isGenerated = { (key: String) in key.hasPrefix("listener.name.standalone.") }
        let hasJAAS = properties.keys.contains {
            $0.hasSuffix("sasl.jaas.config") && !isGenerated($0)
        }
        let usesDefaults = hasBitnamiListeners && !hasJAAS && !hasJAASFile
        var clients = try clientUsers()
        guard !listeners.isEmpty || !clients.isEmpty else { return }
        setDefault("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512")

        let interBroker =
            (properties["inter.broker.listener.name"]
            ?? properties["security.inter.broker.protocol"] ?? "").uppercased()
        var broker: SASLUser?
        if listeners.contains(interBroker) || !isBroker {
            broker = try nodeUser(
                "KAFKA_INTER_BROKER", defaultName: "user", clients: clients,
                usesDefaults: usesDefaults && isBroker)
        }
        var controller: SASLUser?
        if zooKeeperClaim == nil, listeners.contains(where: controllerListenerNames.contains) {
            controller = try nodeUser(
                "KAFKA_CONTROLLER", defaultName: "controller_user", clients: clients,
                usesDefaults: usesDefaults)
        }
        let clientListeners = listeners.filter { !controllerListenerNames.contains($0) }
        if clients.isEmpty, usesDefaults, !clientListeners.isEmpty {
            let user = broker?.name == "user" ? broker : nil
            clients = [user ?? defaultUser("user", variable: "KAFKA_CLIENT_PASSWORDS")]
        }

        for listener in clientListeners where listener != interBroker || broker != nil {
            setJAAS(of: listener, node: listener == interBroker ? broker : nil, clients: clients)
        }
        if let controller, let mechanism = properties["sasl.mechanism.controller.protocol"] {
            for listener in controllerListenerNames where listeners.contains(listener) {
                setDefault(
                    "listener.name.\(listener.lowercased()).sasl.enabled.mechanisms", mechanism)
                setJAAS(of: listener, node: controller, clients: [])
            }
            addSCRAM([controller], mechanisms: [mechanism])
        }
        addSCRAM(clients, mechanisms: list("sasl.enabled.mechanisms"))
        if let broker {
            addSCRAM([broker], mechanisms: list("sasl.mechanism.inter.broker.protocol"))
        }
    }

    private mutating func setJAAS(of listener: String, node: SASLUser?, clients: [SASLUser]) {
        guard node != nil || !clients.isEmpty else { return }
        let prefix = "listener.name.\(listener.lowercased())"
        let own = list("\(prefix).sasl.enabled.mechanisms")
        let mechanisms = (own.isEmpty ? list("sasl.enabled.mechanisms") : own).map {
            $0.uppercased()
        }
        for mechanism in mechanisms where mechanism == "PLAIN" || mechanism.hasPrefix("SCRAM-") {
            setDefault(
                "\(prefix).\(mechanism.lowercased()).sasl.jaas.config",
                SASLUser.jaasConfig(mechanism: mechanism, node: node, clients: clients))
        }
        addSCRAM(clients, mechanisms: mechanisms)
    }

    private mutating func addSCRAM(_ users: [SASLUser], mechanisms: [String]) {
        for mechanism in mechanisms.map({ $0.uppercased() }) where mechanism.hasPrefix("SCRAM-") {
            for user in users {
                let credential = "\(mechanism)=[name=\(user.name),password=\"\(user.password)\"]"
                if !scramCredentials.contains(credential) { scramCredentials.append(credential) }
            }
        }
    }
}

public import ClientRuntime
internal import ClientSetup
internal import Model
internal import SASL
internal import Settings
public import TextFormats

/// A validated `KafkaConfiguration`. The typed fields are first converted to properties, so that the property parsers
/// of the command-line tools validate both forms.
@usableFromInline
package struct ResolvedConfiguration: Sendable {
    // The `@usableFromInline` attributes suppress the compiler's warning that this file's `public import` declarations
    // are unused. The imports must stay public, because that lets the compiler specialize generic code in other modules
    // (docs/design/streams.md).
    @usableFromInline package let properties: Properties
    let shutdownTimeout: Duration
    package let instrumentation: Instrumentation
    @usableFromInline package private(set) var client: ClientConfiguration
    /// The warnings about `ssl.*` and `sasl.*` properties that are unsafe or have no effect.
    package private(set) var securityWarnings: [String] = []

    package init(_ configuration: KafkaConfiguration) throws(KafkaError) {
        do { properties = try configuration.mergedProperties() } catch { throw KafkaError(error) }
        shutdownTimeout = max(configuration.shutdownTimeout, .zero)
        instrumentation = try configuration.instrumentation()
        guard let servers = properties["bootstrap.servers"] else {
            throw KafkaError(
                .invalidConfiguration,
                "No broker is configured. Set bootstrapServers or bootstrap.servers.")
        }
        do { client = ClientConfiguration(bootstrapServers: try ServerAddress.list(servers)) } catch
        {
            throw KafkaError(error)
        }
        do { try readProperties(sasl: configuration.sasl) } catch { throw KafkaError(error) }
    }

    /// A message for each property that is unsafe or has no effect on any kind of client.
    var warnings: [String] {
        let unknown = properties.keys.sorted().filter {
            !Self.knownNames.contains($0) && !Self.isConnectionProperty($0)
        }
        return unknown.map { Setting.unknownNameWarning($0, among: Self.knownNames) }
            + securityWarnings
    }

    /// Returns true if every kind of client reads the property.
    package static func isConnectionProperty(_ name: String) -> Bool {
        ["ssl.", "sasl.", "config.providers"].contains(where: name.hasPrefix)
            || ["bootstrap.servers", "security.protocol"].contains(name)
            || ClientConfiguration.settings.contains { $0.entry.name == name }
    }

    /// The names of all properties except those of TLS, SASL and config providers.
    package static let knownNames: [String] = [
        ["bootstrap.servers", "group.id", "security.protocol"],
        ClientConfiguration.settings.map(\.entry.name),
        ProducerConfiguration.settings.map(\.entry.name),
        ConsumerConfiguration.settings.map(\.entry.name),
        GroupConfiguration.settings.map(\.entry.name),
        ShareConfiguration.settings.map(\.entry.name),
    ].flatMap { $0 }

    /// Reads the common properties, and validates those of producers and consumers.
    private mutating func readProperties(sasl: KafkaConfiguration.SASL?) throws(ConfigError) {
        var producer = ProducerConfiguration()
        var consumer = ConsumerConfiguration()
        var group = GroupConfiguration(id: Identifier(properties["group.id"] ?? "group"))
        var share = ShareConfiguration(groupID: group.id)
        try client.update(from: properties)
        try producer.update(from: properties)
        try consumer.update(from: properties)
        try group.update(from: properties)
        try share.update(from: properties)
        var warnings: [String] = []
        try client.updateSecurity(from: properties, warn: { warnings.append($0) })
        for name in properties.keys.sorted() {
            if name.hasPrefix("ssl."), client.tls == nil {
                warnings.append(
                    "\(name) has no effect, because security.protocol does not use TLS.")
            } else if name.hasPrefix("sasl."), client.credentials == nil {
                let reason =
                    sasl == nil ? "security.protocol does not use SASL" : "the field sasl is set"
                warnings.append("\(name) has no effect, because \(reason).")
            }
        }
        securityWarnings = warnings
        guard let sasl, let mechanism = SASLMechanism(name: sasl.mechanism) else { return }
        do {
            client.credentials = try ClientCredentials(
                mechanism, options: ["username": sasl.username, "password": sasl.password])
        } catch {
            throw ConfigError("sasl", "The SASL user name and password must not be empty.")
        }
    }

    func producer(transactionalID: String?) throws(KafkaError) -> ProducerConfiguration {
        var properties = properties
        if let transactionalID { properties["transactional.id"] = transactionalID }
        var producer = ProducerConfiguration()
        do { try producer.update(from: properties) } catch { throw KafkaError(error) }
        return producer
    }

    func consumer(group id: String?) throws(KafkaError) -> ConsumerConfiguration {
        var consumer = ConsumerConfiguration()
        consumer.group = (id ?? properties["group.id"]).map {
            GroupConfiguration(id: Identifier($0))
        }
        consumer.group?.closeTimeout = shutdownTimeout
        do {
            try consumer.update(from: properties)
            try consumer.group?.update(from: properties)
        } catch {
            throw KafkaError(error)
        }
        return consumer
    }

    func shareConsumer(group id: String) throws(KafkaError) -> ShareConfiguration {
        var share = ShareConfiguration(groupID: Identifier(id))
        do { try share.update(from: properties) } catch { throw KafkaError(error) }
        // `KafkaShareConsumer` acknowledges explicitly, so that it can release the records that it has not yielded.
        share.acknowledgementMode = .explicit
        share.closeTimeout = shutdownTimeout
        return share
    }
}

extension KafkaError {
    fileprivate init(_ error: ConfigError) {
        self.init(.invalidConfiguration, error.description)
    }
}

extension KafkaConfiguration {
    fileprivate func instrumentation() throws(KafkaError) -> Instrumentation {
        guard (.milliseconds(10) ... .seconds(86_400)).contains(metricsInterval) else {
            throw KafkaError(
                .invalidConfiguration, "metricsInterval must be from 10 milliseconds to 1 day.")
        }
        var instrumentation = Instrumentation()
        instrumentation.logger = logger
        instrumentation.metrics = metrics
        instrumentation.metricsInterval = metricsInterval
        return instrumentation
    }

    /// Returns the properties with their variables resolved, overridden by all typed fields except the SASL
    /// credentials.
    fileprivate func mergedProperties() throws(ConfigError) -> Properties {
        var merged = try ConfigVariableResolver.resolve(Properties(properties))
        if let name = securityProtocol(given: merged["security.protocol"]) {
            merged["security.protocol"] = name
        }
        for (key, value) in fieldsAsProperties { merged[key] = value }
        return merged
    }

    /// The typed fields that are set, as properties. The security protocol and the SASL credentials are omitted.
    package var fieldsAsProperties: [String: String] {
        func text(_ duration: Duration?) -> String? { duration.map { "\($0.inMilliseconds)" } }
        let fields: [String: String?] = [
            "bootstrap.servers": bootstrapServers.isEmpty
                ? nil : bootstrapServers.joined(separator: ","),
            "client.id": clientID,
            "default.api.timeout.ms": text(operationTimeout),
            "acks": producer.acks?.rawValue,
            "compression.type": producer.compression?.rawValue,
            "linger.ms": text(producer.linger),
            "batch.size": producer.batchSize?.description,
            "delivery.timeout.ms": text(producer.deliveryTimeout),
            "transaction.timeout.ms": text(producer.transactionTimeout),
            "auto.offset.reset": consumer.offsetReset?.rawValue,
            "isolation.level": consumer.isolationLevel?.rawValue,
            "enable.auto.commit": consumer.commitsAutomatically?.description,
            "group.protocol": consumer.groupProtocol?.rawValue,
            "ssl.truststore.location": tls?.trustedCertificatesFile,
            "ssl.truststore.type": tls?.trustedCertificatesFile == nil ? nil : "PEM",
            "ssl.keystore.location": tls?.identityFile,
            "ssl.keystore.type": tls?.identityFile == nil ? nil : "PEM",
        ]
        return fields.compactMapValues { $0 }
    }

    /// The value of `security.protocol` for the property parser. Setting `tls` adds encryption to the protocol. Setting
    /// `sasl` removes SASL from the protocol, because the typed credentials are applied after parsing. The value is nil
    /// if the property is invalid, so that the parser receives the property and rejects it.
    private func securityProtocol(given property: String?) -> String? {
        let name = property?.uppercased() ?? "PLAINTEXT"
        guard let given = SecurityProtocol.allCases.first(where: { $0.name == name }) else {
            return nil
        }
        let prefix = given.usesSASL && sasl == nil ? "SASL_" : ""
        return prefix + (given.isEncrypted || tls != nil ? "SSL" : "PLAINTEXT")
    }
}

internal import Configuration
internal import Diagnostics
internal import Health
internal import RemoteStorage
internal import ToolKit

extension MigrationChecks {
    /// A setting that names Java classes. Martlet has the behaviour of the classes that ship with Kafka.
    private struct PlugIn {
        let name: String
        /// `error` if the node would not start or would enforce less, and `warning` if it would only lose a function.
        let severity: HealthFinding.Severity
        let remedy: Remedy
    }

    private static let builtInAuthentication = Remedy.useBuiltIn(
        "PLAIN, SCRAM, GSSAPI or OAUTHBEARER authentication")
    private static let plugIns =
        [
            PlugIn(
                name: "authorizer.class.name", severity: .error,
                remedy: .useStandardAuthorizer),
            PlugIn(
                name: "principal.builder.class", severity: .error,
                remedy: .useMappingRules),
            PlugIn(
                name: "create.topic.policy.class.name", severity: .error,
                remedy: .replacePolicy(for: "topic creation")),
            PlugIn(
                name: "alter.config.policy.class.name", severity: .error,
                remedy: .replacePolicy(for: "configuration changes")),
            PlugIn(
                name: "client.quota.callback.class", severity: .error,
                remedy: .replaceQuotaCallback),
            PlugIn(
                name: "replica.selector.class", severity: .error,
                remedy: .useRackAwareSelector),
            PlugIn(
                name: "ssl.engine.factory.class", severity: .error,
                remedy: .provideKeyFiles),
            PlugIn(
                name: "security.providers", severity: .warning,
                remedy: .configureOpenSSL),
            PlugIn(name: "metric.reporters", severity: .warning, remedy: .scrapeMetrics),
            PlugIn(name: "kafka.metrics.reporters", severity: .warning, remedy: .scrapeMetrics),
        ]
        + [
            "sasl.login.class", "sasl.login.callback.handler.class",
            "sasl.client.callback.handler.class", "sasl.server.callback.handler.class",
            "sasl.oauthbearer.jwt.retriever.class", "sasl.oauthbearer.jwt.validator.class",
        ].map { PlugIn(name: $0, severity: .error, remedy: builtInAuthentication) }
        + [
            "group.share.dlq.manager.class.name", "group.share.persister.class.name",
            "group.streams.topology.description.plugin.class",
        ].map { PlugIn(name: $0, severity: .warning, remedy: .useBuiltIn("implementation")) }
        + ["group.consumer.assignors", "group.share.assignors", "group.streams.assignors"].map {
            PlugIn(name: $0, severity: .warning, remedy: .useBuiltIn("assignors"))
        }

    /// For each plug-in setting of tiered storage, the only class that Martlet implements.
    private static let tieredStorageClasses = [
        "remote.log.storage.manager.class.name": RemoteStorageSettings.aivenClassName,
        "remote.log.metadata.manager.class.name":
            "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager",
    ]

    /// The note for a cluster with tiered storage, whose brokers do not reveal the values of `rsm.config.*`.
    static let hiddenTieredStorageSettings = HealthFinding(
        .note, "tiered-storage",
        "Only a check with --config covers the back end of tiered storage.",
        evidence: "brokers hide the values of rsm.config.*",
        remedy: .checkTieredStorageOnBrokers)

    static func unsupportedTieredStorage(evidence: String) -> HealthFinding {
        HealthFinding(
            .error, "tiered-storage", "Martlet cannot use this configuration of tiered storage.",
            evidence: evidence,
            remedies: Remedy.forUnsupportedTieredStorage)
    }

    private static let keyStoreTypes: Set<String> = ["JKS", "JCEKS", "PKCS12", "PEM"]

    /// Checks one broker setting that is set explicitly.
    ///
    /// - Parameters:
    ///   - value: nil if the broker hides the value because it is sensitive.
    ///   - origin: where the setting was found, such as `brokers 1, 2` or a file name.
    static func finding(setting name: String, value: String?, origin: String) -> HealthFinding? {
        if name == "zookeeper.connect", value?.isEmpty == false {
            return zooKeeperMode(evidence: "\(origin): \(name)=\(value ?? "")")
        }
        if name.hasPrefix("config.providers."), name.hasSuffix(".class"), let value,
            isCustomProvider(value)
        {
            return HealthFinding(
                .error, "java-plug-in", "Martlet cannot load the Java class \(value).",
                evidence: "\(origin): \(name)=\(value)",
                remedy: .useBuiltInProvider
            )
        }
        let setting: Setting
        switch SettingTables.classify(name) {
        case .passedThrough: return nil
        case .unknown(let hint):
            return HealthFinding(
                .note, "ignored-setting", "Martlet does not know the setting \(name).",
                evidence: origin + (hint.map { "; \($0)" } ?? ""),
                remedy: .removeUnknownSetting)
        case .known(let known): setting = known
        }
        guard let value else { return nil }
        let evidence = "\(origin): \(name)=\(setting.isSensitive ? "[hidden]" : value)"
        if let finding = unsupported(setting.name, as: name, value: value, evidence: evidence) {
            return finding
        }
        do {
            guard try setting.check(value) != setting.defaultText else { return nil }
        } catch {
            return HealthFinding(
                .error, "configuration", "Martlet rejects the value of \(name).",
                evidence: evidence,
                remedy: .useValue(error.allowed))
        }
        return SettingTables.reasonForNoEffect(setting.name).map { reason in
            HealthFinding(
                .note, "ignored-setting", "\(name) has no effect, because \(reason).",
                evidence: evidence, remedy: .keepIgnoredSetting)
        }
    }

    private static func isCustomProvider(_ className: String) -> Bool {
        !ConfigProvider.ProviderType.allCases.contains {
            "org.apache.kafka.common.config.provider.\($0.rawValue)" == className.trimmed
        }
    }

    /// - Parameter name: `setting` as it was written, which may have a listener prefix.
    private static func unsupported(
        _ setting: String, as name: String, value: String, evidence: String
    ) -> HealthFinding? {
        if let supported = tieredStorageClasses[setting], value.trimmed != supported {
            return unsupportedTieredStorage(
                evidence: "\(evidence); Martlet implements only \(supported)")
        }
        if ["ssl.keystore.type", "ssl.truststore.type"].contains(setting),
            !keyStoreTypes.contains(value.uppercased())
        {
            return HealthFinding(
                .error, "key-store", "Martlet cannot read a store of type \(value).",
                evidence: evidence,
                remedy: .convertKeyStore)
        }
        guard let plugIn = plugIns.first(where: { $0.name == setting }) else { return nil }
        let custom = value.split { $0 == "," || $0.isWhitespace }.filter {
            $0.contains(".") && !$0.hasPrefix("org.apache.kafka.")
        }
        guard !custom.isEmpty else { return nil }
        return HealthFinding(
            plugIn.severity, "java-plug-in",
            "Martlet cannot load the Java class \(custom.joined(separator: ", ")).",
            evidence: evidence, remedy: plugIn.remedy)
    }
}

import Model
import Testing
import TextFormats

@testable import Configuration
@testable import Settings

@Suite("Dynamic broker configs")
struct DynamicConfigsTests {
    /// The names in Kafka 4.4's `DynamicBrokerConfig.PER_BROKER_CONFIGS`. Kafka 4.3 has the same.
    private static let perBroker = """
        cordoned.log.dirs listener.security.protocol.map listeners principal.builder.class sasl.enabled.mechanisms
        sasl.jaas.config sasl.kerberos.kinit.cmd sasl.kerberos.min.time.before.relogin
        sasl.kerberos.principal.to.local.rules sasl.kerberos.service.name sasl.kerberos.ticket.renew.jitter
        sasl.kerberos.ticket.renew.window.factor sasl.login.refresh.buffer.seconds
        sasl.login.refresh.min.period.seconds sasl.login.refresh.window.factor sasl.login.refresh.window.jitter
        sasl.mechanism.inter.broker.protocol ssl.cipher.suites ssl.client.auth ssl.enabled.protocols
        ssl.endpoint.identification.algorithm ssl.engine.factory.class ssl.key.password ssl.keymanager.algorithm
        ssl.keystore.certificate.chain ssl.keystore.key ssl.keystore.location ssl.keystore.password ssl.keystore.type
        ssl.protocol ssl.provider ssl.secure.random.implementation ssl.trustmanager.algorithm
        ssl.truststore.certificates ssl.truststore.location ssl.truststore.password ssl.truststore.type
        """

    /// The other names in Kafka 4.4's `DynamicBrokerConfig.ALL_DYNAMIC_CONFIGS`, which include all of Kafka 4.3's.
    private static let clusterWide = """
        background.threads compression.gzip.level compression.lz4.level compression.type compression.zstd.level
        config.providers errors.deadletterqueue.auto.create.topics.enable errors.deadletterqueue.topic.name.prefix
        follower.fetch.last.tiered.offset.enable follower.replication.throttled.rate
        group.consumer.assignment.interval.ms group.consumer.assignor.offload.enable
        group.coordinator.cached.buffer.max.bytes group.share.assignment.interval.ms
        group.share.assignor.offload.enable group.streams.assignment.interval.ms group.streams.assignor.offload.enable
        leader.replication.throttled.rate log.cleaner.backoff.ms log.cleaner.dedupe.buffer.size
        log.cleaner.delete.retention.ms log.cleaner.io.buffer.load.factor log.cleaner.io.buffer.size
        log.cleaner.io.max.bytes.per.second log.cleaner.max.compaction.lag.ms log.cleaner.min.cleanable.ratio
        log.cleaner.min.compaction.lag.ms log.cleaner.threads log.cleanup.policy log.flush.interval.messages
        log.flush.interval.ms log.index.interval.bytes log.index.size.max.bytes log.local.retention.bytes
        log.local.retention.ms log.message.timestamp.after.max.ms log.message.timestamp.before.max.ms
        log.message.timestamp.type log.preallocate log.remote.copy.lag.bytes log.remote.copy.lag.ms
        log.retention.bytes log.retention.ms log.roll.jitter.ms log.roll.ms log.segment.bytes
        log.segment.delete.delay.ms max.connection.creation.rate max.connections max.connections.per.ip
        max.connections.per.ip.overrides message.max.bytes metric.reporters min.insync.replicas num.io.threads
        num.network.threads num.recovery.threads.per.data.dir num.replica.fetchers producer.id.expiration.ms
        remote.fetch.max.wait.ms remote.list.offsets.request.timeout.ms remote.log.index.file.cache.total.size.bytes
        remote.log.manager.copier.thread.pool.size remote.log.manager.copy.max.bytes.per.second
        remote.log.manager.expiration.thread.pool.size remote.log.manager.fetch.max.bytes.per.second
        remote.log.manager.follower.thread.pool.size remote.log.reader.threads
        replica.alter.log.dirs.io.max.bytes.per.second share.coordinator.cached.buffer.max.bytes
        transaction.partition.verification.enable unclean.leader.election.enable
        """

    private static let file = """
        process.roles=broker,controller
        node.id=1
        listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
        controller.listener.names=CONTROLLER
        controller.quorum.voters=1@localhost:9093
        """
    private static let listeners = "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093"
    private static let protocols = "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"

    private func settings(_ perBroker: [String: String]) -> BrokerSettings {
        var settings = BrokerSettings()
        #expect(settings.replaceDynamic(clusterDefault: [:], perBroker: perBroker).isEmpty)
        return settings
    }

    private func reconfigured(_ perBroker: [String: String]) throws -> NodeConfiguration {
        try NodeConfiguration.parse(try Properties(parsing: Self.file), hostName: "host")
            .applyingListenerConfigs(of: settings(perBroker))
    }

    @Test
    func
        `the settings table has Kafka's dynamic configs in Kafka's scopes, and no others of Kafka's`()
    {
        func names(_ mode: Setting.UpdateMode) -> Set<String> {
            Set(
                SettingTables.broker.filter {
                    $0.update == mode && !$0.documentation.hasPrefix("Martlet only")
                }.map(\.name))
        }
        func words(_ text: String) -> Set<String> {
            Set(text.split(whereSeparator: \.isWhitespace).map(String.init))
        }
        #expect(names(.perBroker).symmetricDifference(words(Self.perBroker)) == [])
        #expect(names(.clusterWide).symmetricDifference(words(Self.clusterWide)) == [])
    }

    @Test(arguments: [
        ("ssl.keystore.location", false, false),
        ("ssl.client.auth", true, false),
        ("advertised.listeners", false, false),
        ("listener.name.a.ssl.keystore.location", true, false),
        ("listener.name.a.ssl.principal.mapping.rules", true, false),
        ("listener.name.a.plain.connections.max.reauth.ms", true, false),
        ("listener.name.a.max.connections", true, true),
    ])
    func `the listener prefix determines the scopes in which a setting can be changed`(
        name: String, forBroker: Bool, forCluster: Bool
    ) {
        let value = name == "ssl.client.auth" ? "none" : "5"
        for (scope, isAllowed) in [
            (DynamicConfigScope.broker, forBroker), (.clusterDefault, forCluster),
        ] {
            #expect(((try? DynamicConfigScope.check(name, value, in: scope)) != nil) == isAllowed)
        }
    }

    @Test(arguments: [
        ("num.io.threads", "16", true), ("num.io.threads", "17", false),
        ("num.io.threads", "4", true), ("num.io.threads", "3", false),
        ("log.cleaner.threads", "3", false), ("metric.reporters", "com.example.Reporter", false),
        ("listener.name.a.num.network.threads", "7", false),
        ("max.connections", "0", false),
        ("listener.name.a.max.connection.creation.rate", "0", false),
        ("max.connections.per.ip", "0", false),
        ("log.retention.ms", "-1", true),
        ("log.local.retention.ms", "-1", false), ("log.local.retention.ms", "1000", true),
        ("log.remote.copy.lag.ms", "999999999999", false),
        ("group.share.assignment.interval.ms", "15001", false),
    ])
    func `a change from the defaults is checked against the current and the related values`(
        name: String, value: String, isAccepted: Bool
    ) {
        let problems = settings([name: value]).problems(changingFrom: BrokerSettings())
        #expect(problems.map(\.name) == (isAccepted ? [] : [name]))
    }

    @Test(arguments: [
        ("log.roll.ms", "-1"), ("log.roll.jitter.ms", "-1"), ("log.retention.ms", "0"),
        ("log.flush.interval.ms", "-1"), ("log.cleaner.threads", "0"),
        ("log.cleaner.dedupe.buffer.size", "65536"),
    ])
    func `a stored value that Kafka rejects is reported, and only that value is ignored`(
        name: String, value: String
    ) {
        var settings = BrokerSettings()
        let problems = settings.replaceDynamic(
            clusterDefault: [name: value, "log.retention.bytes": "7"], perBroker: [:])
        #expect(problems.map(\.name) == [name])
        #expect(settings.dynamicDefault == ["log.retention.bytes": "7"])
    }

    @Test func `an existing conflict does not block an unrelated change`() {
        let old = settings(["max.connections": "0"])
        #expect(
            settings(["max.connections": "0", "log.roll.ms": "5"]).problems(changingFrom: old)
                .isEmpty)
    }

    @Test func `a stored assignment interval is clamped to the broker's bounds`() {
        var settings = settings(["group.consumer.assignment.interval.ms": "99999"])
        settings.clampDynamicValues()
        #expect(settings.int("group.consumer.assignment.interval.ms") == 15_000)
    }

    @Test func `a new listener gets its dynamic security settings and is advertised by default`()
        throws
    {
        var configs = [
            "listeners": Self.listeners + ",NEW://localhost:9094",
            "listener.security.protocol.map": Self.protocols + ",NEW:SASL_PLAINTEXT",
            "listener.name.new.sasl.enabled.mechanisms": "PLAIN",
        ]
        #expect(throws: InvalidConfiguration.self) { try reconfigured(configs) }
        configs["listener.name.new.plain.sasl.jaas.config"] = #"Plain required user_ann="secret";"#
        let node = try reconfigured(configs)
        #expect(node.advertisedListeners.map(\.securityProtocol) == [.plaintext, .saslPlaintext])
        #expect(node.settings.passwords(of: "NEW") == ["ann": "secret"])
    }

    @Test(arguments: [
        ["listeners": "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9099"],
        ["listeners": "CONTROLLER://localhost:9093"],
        ["listeners": listeners + ",UNMAPPED://localhost:9094"],
        ["listener.security.protocol.map": "PLAINTEXT:SSL,CONTROLLER:PLAINTEXT"],
        ["listener.name.plaintext.principal.builder.class": "com.example.Builder"],
    ])
    func `a listener change that the node cannot apply is rejected`(configs: [String: String]) {
        #expect(throws: InvalidConfiguration.self) { try reconfigured(configs) }
    }

    @Test func `variables take effect, but descriptions and errors do not reveal their values`() {
        let configs = DynamicConfigs(
            clusterDefault: [
                "config.providers": "env",
                "config.providers.env.class": ConfigProvider.package + "EnvVarConfigProvider",
            ],
            perBroker: [
                "log.roll.ms": "${env:ROLL}", "log.segment.bytes": "${env:SECRET}",
                "listener.name.a.ssl.key.password": "${env:MISSING}",
            ])
        let (resolved, failures) = configs.resolveVariables(over: BrokerSettings()) {
            (properties) throws(ConfigError) in
            try properties.resolvingVariables { _, _, key in
                ["ROLL": "77", "SECRET": "hunter2"][key]
            }
        }
        #expect(failures.map(\.name) == ["listener.name.a.ssl.key.password"])
        var settings = BrokerSettings()
        let problems = settings.replaceDynamic(configs, resolved: resolved)
        #expect(problems.map(\.name) == ["log.segment.bytes", "listener.name.a.ssl.key.password"])
        #expect(!problems.description.contains("hunter2"))
        #expect(settings.int("log.roll.ms") == 77)
        #expect(settings.text("ssl.key.password", of: "A") == nil)
        #expect(settings.brokerEntries.first { $0.name == "log.roll.ms" }?.value == "${env:ROLL}")
    }
}

import Model
import Testing
import TextFormats

@testable import Configuration

@Suite("NodeConfiguration")
struct NodeConfigurationTests {
    static let combined = """
        process.roles=broker,controller
        node.id=1
        listeners=PLAINTEXT://:9092,CONTROLLER://:9093
        advertised.listeners=PLAINTEXT://localhost:9092
        controller.listener.names=CONTROLLER
        controller.quorum.voters=1@localhost:9093,2@localhost:9193,3@localhost:9293
        log.dirs=/data/a, /data/b
        """

    private func parse(_ changes: String...) throws -> NodeConfiguration {
        var properties = try Properties(parsing: Self.combined)
        for change in changes {
            if change.hasPrefix("-") {
                properties[String(change.dropFirst())] = nil
            } else {
                try properties.override(change)
            }
        }
        return try NodeConfiguration.parse(properties, hostName: "here")
    }

    /// Applies the changes to the base configuration and returns the names of the rejected settings.
    private func rejectedSettings(_ changes: String...) throws -> [String] {
        var properties = try Properties(parsing: Self.combined)
        for change in changes {
            if change.hasPrefix("-") {
                properties[String(change.dropFirst())] = nil
            } else {
                try properties.override(change)
            }
        }
        do {
            _ = try NodeConfiguration.parse(properties, hostName: "here")
            return []
        } catch {
            return error.problems.map(\.name)
        }
    }

    @Test func `a combined node has both broker and controller listeners`() throws {
        let node = try parse()
        #expect(node.nodeID == BrokerID(1))
        #expect(node.isBroker && node.isController)
        #expect(node.brokerListeners.map(\.description) == ["PLAINTEXT://:9092"])
        #expect(node.advertisedListeners.map(\.description) == ["PLAINTEXT://localhost:9092"])
        #expect(node.controllerListeners.map(\.port) == [9093])
        #expect(
            node.advertisedControllerListeners.map(\.description) == ["CONTROLLER://localhost:9093"]
        )
        #expect(node.interBrokerListener == "PLAINTEXT")
        #expect(node.staticVoters.map(\.id.rawValue) == [1, 2, 3])
        #expect(node.logDirectories == ["/data/a", "/data/b"])
        #expect(node.metadataDirectory == "/data/a")
        #expect(node.directories == ["/data/a", "/data/b"])
        #expect(node.warnings == [])
        #expect(node.electionTimeout == .milliseconds(300))
        #expect(node.brokerSessionTimeout == .seconds(2))
        #expect(node.httpListener == HostAndPort(host: "127.0.0.1", port: 9644))
    }

    @Test func `a broker-only node needs no controller listener`() throws {
        let node = try parse(
            "process.roles=broker", "listeners=PLAINTEXT://:9092", "node.id=7")
        #expect(node.controllerListeners.isEmpty)
        #expect(node.isBroker && !node.isController)
    }

    @Test func `a controller-only node advertises no client listeners`() throws {
        let node = try parse(
            "process.roles=controller", "listeners=CONTROLLER://:9093", "-advertised.listeners")
        #expect(node.advertisedListeners.isEmpty)
        #expect(node.advertisedControllerListeners.count == 1)
    }

    @Test func `quorum bootstrap servers can replace static voters`() throws {
        let node = try parse(
            "-controller.quorum.voters", "controller.quorum.bootstrap.servers=a:9093,[::1]:9093")
        #expect(node.bootstrapServers.map(\.description) == ["a:9093", "[::1]:9093"])
    }

    @Test func `broker.id is accepted as an alias of node.id unless they conflict`() throws {
        #expect(try parse("-node.id", "broker.id=2").nodeID == BrokerID(2))
        #expect(try rejectedSettings("broker.id=2") == ["broker.id"])
    }

    @Test func `a node configuration without a required setting is rejected`() throws {
        #expect(
            try rejectedSettings("-process.roles", "-node.id") == [
                "process.roles", "node.id", "listeners",
            ])
        #expect(
            try rejectedSettings("-controller.listener.names").first == "controller.listener.names")
        #expect(try rejectedSettings("process.roles=boss") == ["process.roles", "listeners"])
    }

    @Test func `listeners that do not match the node's roles are rejected`() throws {
        #expect(try rejectedSettings("listeners=PLAINTEXT://:9092") == ["listeners"])
        #expect(try rejectedSettings("process.roles=broker", "node.id=9") == ["listeners"])
        #expect(
            try rejectedSettings("process.roles=controller", "-advertised.listeners") == [
                "listeners"
            ])
        #expect(
            try rejectedSettings("listeners=CONTROLLER://:9093", "-advertised.listeners") == [
                "listeners"
            ])
    }

    @Test func `quorum voters that are invalid or do not match the node's roles are rejected`()
        throws
    {
        #expect(try rejectedSettings("node.id=4") == ["controller.quorum.voters"])
        #expect(
            try rejectedSettings("process.roles=broker", "listeners=PLAINTEXT://:9092")
                == ["controller.quorum.voters"])
        #expect(
            try rejectedSettings("-controller.quorum.voters") == [
                "controller.quorum.bootstrap.servers"
            ])
        #expect(
            try rejectedSettings("controller.quorum.voters=1@localhost:9093,1@localhost:9193")
                == ["controller.quorum.voters"])
        #expect(
            try rejectedSettings("controller.quorum.voters=localhost:9093") == [
                "controller.quorum.voters"
            ])
    }

    @Test func `wildcard advertised addresses and malformed or duplicate listeners are rejected`()
        throws
    {
        #expect(
            try rejectedSettings("advertised.listeners=PLAINTEXT://0.0.0.0:9092") == [
                "advertised.listeners"
            ])
        #expect(
            try rejectedSettings(
                "-advertised.listeners", "listeners=PLAINTEXT://0.0.0.0:9092,CONTROLLER://:9093")
                == ["advertised.listeners"])
        #expect(
            try rejectedSettings("advertised.listeners=OTHER://localhost:9092").contains(
                "advertised.listeners"))
        #expect(
            try rejectedSettings("listeners=PLAINTEXT://:9092,CONTROLLER://:9092") == ["listeners"])
        #expect(
            try rejectedSettings("listeners=PLAINTEXT://localhost,CONTROLLER://:9093").contains(
                "listeners")
        )
        #expect(
            try rejectedSettings("listeners=PLAINTEXT://:9092,PLAINTEXT://:9094,CONTROLLER://:9093")
                == ["listeners"])
    }

    @Test(arguments: ["", "0.0.0.0", "[::]", "::", "[0:0:0:0:0:0:0:0]"])
    func `a wildcard controller listener advertises the node's voter address`(host: String) throws {
        let node = try parse(
            "listeners=PLAINTEXT://:9092,OTHER://\(host):9094,CONTROLLER://\(host):9093",
            "controller.listener.names=CONTROLLER,OTHER", "-advertised.listeners",
            "controller.quorum.voters=1@CONTROLLER://kafka-1.brokers:19093")
        #expect(node.advertisedListeners.map(\.description) == ["PLAINTEXT://here:9092"])
        #expect(
            node.advertisedControllerListeners.map(\.description)
                == ["CONTROLLER://kafka-1.brokers:19093", "OTHER://here:9094"])
    }

    @Test func `the IPv6 wildcard is advertised if the configuration names it`() throws {
        let node = try parse("advertised.listeners=PLAINTEXT://[::]:9092")
        #expect(node.advertisedListeners.map(\.host) == ["::"])
    }

    @Test func `an explicit controller address is advertised instead of the voter address`() throws
    {
        let bound = try parse("listeners=PLAINTEXT://:9092,CONTROLLER://fd00::7:9093")
        #expect(bound.advertisedControllerListeners.map(\.host) == ["fd00::7"])
        let advertised = try parse("advertised.listeners=PLAINTEXT://a:9092,CONTROLLER://b:1")
        #expect(advertised.advertisedControllerListeners.map(\.host) == ["b"])
        for wrong in ["CONTROLLER://0.0.0.0:9093", "PLAINTEXT://b:9092"] {
            #expect(
                try rejectedSettings("advertised.listeners=PLAINTEXT://a:9092," + wrong) == [
                    "advertised.listeners"
                ])
        }
    }

    @Test func `a node ignores advertised listeners of a role that it does not have`() throws {
        let controller = try parse("process.roles=controller", "listeners=CONTROLLER://:9093")
        #expect(controller.advertisedListeners.isEmpty)
        let broker = try parse(
            "process.roles=broker", "node.id=7", "listeners=PLAINTEXT://:9092",
            "advertised.listeners=PLAINTEXT://a:9092,CONTROLLER://a:9093")
        #expect(broker.advertisedControllerListeners.isEmpty)
    }

    @Test func `port 0 in an advertised listener is replaced by the bound port`() throws {
        let node = try parse("advertised.listeners=PLAINTEXT://a:0")
            .advertising(boundPorts: ["PLAINTEXT": 4711, "CONTROLLER": 4712])
        #expect(node.advertisedListeners.map(\.port) == [4711])
        #expect(node.advertisedControllerListeners.map(\.port) == [9093])
    }

    @Test func `an IPv4 listener and an IPv6 listener can share a port`() throws {
        let node = try parse(
            "listeners=PLAINTEXT://127.0.0.1:9092,SIX://[::1]:9092,CONTROLLER://:9093",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SIX:PLAINTEXT,CONTROLLER:PLAINTEXT")
        #expect(node.brokerListeners.count == 2)
    }

    @Test func `a listener without a security protocol is rejected`() throws {
        #expect(
            try rejectedSettings(
                "listeners=OUTSIDE://:9092,CONTROLLER://:9093", "-advertised.listeners"
            )
            .contains("listener.security.protocol.map"))
    }

    @Test func `a SASL listener with the default GSSAPI and no keytab is rejected`() throws {
        #expect(
            try rejectedSettings(
                "listeners=SASL_SSL://:9092,CONTROLLER://:9093",
                "advertised.listeners=SASL_SSL://here:9092",
                "security.inter.broker.protocol=SASL_SSL")
                == ["sasl.enabled.mechanisms", "sasl.mechanism.inter.broker.protocol"])
    }

    /// A broker does not listen on the controller listener, but it uses that listener's settings to connect.
    @Test func `a broker needs valid security settings for the controller listener`() throws {
        func rejectedSettings(_ changes: String...) throws -> [String] {
            var properties = try Properties(
                parsing: """
                    process.roles=broker
                    node.id=7
                    controller.listener.names=CONTROLLER
                    controller.quorum.voters=1@localhost:9093
                    """)
            for change in changes { try properties.override(change) }
            do { _ = try NodeConfiguration.parse(properties, hostName: "here") } catch {
                return error.problems.map(\.name)
            }
            return []
        }
        #expect(try rejectedSettings() == [])
        let map = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT"
        #expect(try rejectedSettings(map) == ["listener.security.protocol.map"])
        let login = "sasl.mechanism.controller.protocol"
        #expect(try rejectedSettings(map + ",CONTROLLER:SASL_SSL") == [login])
        #expect(try rejectedSettings(map + ",CONTROLLER:PLAINTEXT") == [])
        #expect(try rejectedSettings(map + ",CONTROLLER:SSL") == [])
        #expect(try rejectedSettings("controller.listener.names=SASL_SSL") == [login])
    }

    @Test func `a broker must advertise at least one non-controller listener`() throws {
        #expect(try rejectedSettings("advertised.listeners=") == ["advertised.listeners"])
        #expect(
            try rejectedSettings("advertised.listeners=CONTROLLER://localhost:9093")
                == ["advertised.listeners"])
    }

    @Test func `early.start.listeners with an unknown listener is rejected`() throws {
        #expect(try rejectedSettings("early.start.listeners=PLAINTEXT,controller") == [])
        #expect(try rejectedSettings("early.start.listeners=INSIDE") == ["early.start.listeners"])
    }

    @Test func `per-IP connection limit overrides require an IP address and a valid count`() throws
    {
        let node = try parse("max.connections.per.ip.overrides=127.0.0.1:6, ::1:0,fe80::1:3")
        #expect(
            ConnectionLimits(node.settings).overrides == ["127.0.0.1": 6, "::1": 0, "fe80::1": 3])
        #expect(
            ConnectionLimits(try parse("max.connections.per.ip.overrides=gateway:3").settings)
                .overrides == [
                    "gateway": 3
                ])
        for wrong in ["a b:3", "127.0.0.1", "127.0.0.1:many", "[::1]:1", ":4"] {
            #expect(
                try rejectedSettings("max.connections.per.ip.overrides=" + wrong)
                    == ["max.connections.per.ip.overrides"])
        }
    }

    @Test(arguments: [
        "create.topic.policy.class.name", "alter.config.policy.class.name",
        "client.quota.callback.class", "principal.builder.class",
    ])
    func `a Java class that would restrict clients is rejected`(_ name: String) throws {
        #expect(try rejectedSettings(name + "=my.Own") == [name])
    }

    @Test func `a custom trust manager is rejected`() throws {
        func read(_ algorithm: String) throws -> TLSSettings {
            try TLSSettings { $0 == "ssl.trustmanager.algorithm" ? algorithm : nil }
        }
        #expect(throws: ConfigError.self) { try read("Spiffe") }
        #expect(throws: Never.self) { try read("SunX509") }
    }

    @Test func `a setting without effect is reported only if it differs from its default`() throws {
        let node = try parse("num.io.threads=16", "num.network.threads=3", "num.partitions=4")
        #expect(node.settings.ignoredInFile.map(\.name) == ["num.io.threads"])
    }

    @Test func `early.start.listeners delays a controller listener only with an authorizer`() throws
    {
        let standard =
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        let early = "early.start.listeners="
        #expect(try parse(standard).startsEarly("CONTROLLER"))
        #expect(try parse(standard, early + "CONTROLLER").startsEarly("CONTROLLER"))
        #expect(try !parse(standard, early + "PLAINTEXT").startsEarly("CONTROLLER"))
        #expect(try parse(early + "PLAINTEXT").startsEarly("CONTROLLER"))
    }

    @Test func `a custom authorizer class and a malformed super user are rejected`() throws {
        let standard =
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
        #expect(try rejectedSettings("authorizer.class.name=my.Own") == ["authorizer.class.name"])
        #expect(try rejectedSettings(standard, "super.users=User:ann").isEmpty)
        #expect(
            try rejectedSettings(standard, "super.users=ann", "allow.everyone.if.no.acl.found=true")
                == ["super.users"])
        #expect(try rejectedSettings(standard, "super.users=User:ann; User:ANONYMOUS").isEmpty)
        #expect(try rejectedSettings(standard, "allow.everyone.if.no.acl.found=true").isEmpty)
    }

    @Test func `the inter-broker listener must be one of the broker's advertised listeners`() throws
    {
        #expect(
            try rejectedSettings("inter.broker.listener.name=INSIDE") == [
                "inter.broker.listener.name"
            ])
        #expect(
            try rejectedSettings("inter.broker.listener.name=CONTROLLER") == [
                "inter.broker.listener.name"
            ])
    }

    @Test func `a broker session timeout below three heartbeat intervals is rejected`() throws {
        #expect(
            try rejectedSettings("broker.session.timeout.ms=500") == ["broker.session.timeout.ms"])
        #expect(
            try parse("broker.heartbeat.interval.ms=1000").brokerSessionTimeout == .seconds(3),
            "the default session timeout scales with the heartbeat interval")
    }

    @Test func `all configuration errors are reported together`() throws {
        let names = try rejectedSettings("num.partitions=0", "log.segment.bytes=1", "node.id=4")
        #expect(Set(names) == ["num.partitions", "log.segment.bytes", "controller.quorum.voters"])
    }

    @Test func `an unknown setting produces a warning with a suggestion`() throws {
        let node = try parse("num.partition=3", "zookeeper.connect=a:2181")
        #expect(
            node.warnings.map(\.description) == [
                "num.partition: unknown configuration, did you mean num.partitions?",
                "zookeeper.connect: unknown configuration, ZooKeeper is no longer used",
            ])
    }

    @Test func `typed accessors return the defaults for settings that are not configured`() throws {
        let node = try parse()
        #expect(node.rack == nil)
        #expect(node.electionBackoffMax == .seconds(1))
        #expect(node.quorumFetchTimeout == .seconds(1))
        #expect(node.quorumRequestTimeout == .seconds(2))
        #expect(node.quorumRetryBackoff == .milliseconds(20))
        #expect(node.quorumFetchMaxBytes == 1 << 20)
        #expect(node.snapshotAfterBytes == 20 << 20)
        #expect(node.snapshotInterval == .hours(1))
        #expect(node.noOpInterval == .seconds(60))
        #expect(node.heartbeatInterval == .milliseconds(200))
        #expect(node.registrationTimeout == .seconds(60))
        #expect(node.replicaLagTimeMax == .seconds(30))
        #expect(node.replicaFetchWaitMax == .milliseconds(500))
        #expect(node.replicaSocketTimeout == .seconds(30))
        #expect(node.replicaFetchMaxBytes == 1 << 20)
        #expect(node.replicaFetchResponseMaxBytes == 10 << 20)
        #expect(node.requestMaxBytes == 100 << 20)
        #expect(node.connectionsMaxIdle == .minutes(10))
        #expect(ConnectionLimits(node.settings).total == Int(Int32.max))
        #expect(ConnectionLimits(node.settings).perAddress == Int(Int32.max))
        #expect(node.flushStallTimeout == .seconds(5))
        #expect(node.recoveryPointInterval == .minutes(1))
        #expect(node.logStartCheckpointInterval == .minutes(1))
        #expect(node.highWatermarkCheckpointInterval == .seconds(5))
        #expect(try parse("http.listener=").httpListener == nil)
    }
}

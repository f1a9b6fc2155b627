import Balancing
import Model
import TestSupport
import Testing
import ToolKit
import YAML

@testable import AdminTools

struct ResourcePlannerTests {
    private var cluster = ObservedCluster(clusterID: "one")

    private func read(_ text: String, selecting label: String? = nil) throws -> StrimziReader {
        var reader = StrimziReader(selecting: label)
        reader.read(try YAMLParser.documents(in: Array(text.utf8)), from: "f")
        return reader
    }

    /// Returns a resource of four lines, whose `spec` is on the last line.
    private func resource(_ kind: String, _ name: String, _ spec: String, metadata: String = "")
        -> String
    {
        "apiVersion: kafka.strimzi.io/v1beta2\nkind: Kafka\(kind)\n"
            + "metadata: {name: \(name), \(metadata)}\nspec: {\(spec)}\n---\n"
    }

    private func plan(_ text: String, prune: [String] = []) throws -> ResourcePlan {
        let reader = try read(text)
        #expect(reader.diagnostics.errorLines == [])
        let options = ResourcePlanner.Options(
            prune: try ApplyCommand.pruneScope(prune))
        return ResourcePlanner.plan(reader.declarations, for: cluster, options: options)
    }

    private mutating func addTopic(_ name: Identifier, _ overrides: [String: String] = [:]) {
        let defaults = [
            "cleanup.policy": "delete", "retention.ms": "1000", "retention.bytes": "-1",
            "unclean.leader.election.enable": "false", "delete.retention.ms": "1000",
        ]
        cluster.topics[name] = ObservedCluster.Topic(
            id: TopicID(UUID(high: 7, low: UInt64(cluster.topics.count))), replicaCounts: [2, 2],
            overrides: overrides, effectiveConfigs: defaults.merging(overrides) { $1 })
    }

    private mutating func addLayout(of name: Identifier) throws {
        let id = try #require(cluster.topics[name]).id
        let replicas = [BrokerID(1), BrokerID(2)]
        cluster.layout = ClusterLayout(
            brokers: [1, 2, 3].map { .init(id: BrokerID($0)) },
            partitions: [0, 1].map {
                .init(TopicPartition(name, $0), topicID: id, replicas: replicas, bytes: 0)
            })
    }

    // MARK: Files

    @Test(arguments: [
        ("Topic", "partition: 1", "f:4: error: spec.partition is not a known field"),
        ("Topic", "partitions: 0", "f:4: error: spec.partitions must be a whole number"),
        ("Topic", "replicas: 40000", "f:4: error: spec.replicas must be a whole number"),
        ("Topic", "config: {retention.ms: }", "f:4: error: spec.config.retention.ms has no value"),
        ("Topic", "config: {restore.producer.id: 7}", "f:4: error: spec.config.restore.producer"),
        ("Topics", "", "f:2: error: kind is unknown"),
        ("User", "quotas: {producerByteRate: 1.5}", "f:4: error: spec.quotas.producerByteRate"),
        (
            "User", "authorization: {type: simple, acls: [{resource: {type: cluster}}]}",
            "f:4: error"
        ),
        ("User", "authentication: {type: scram-sha-512, password: hunter2}", "f:4: error"),
    ])
    func `an invalid field is an error with its line`(kind: String, spec: String, start: String)
        throws
    {
        let errors = try read(resource(kind, "a", spec)).diagnostics.errorLines
        #expect(errors.map { String($0.prefix(start.count)) } == [start])
        #expect(!errors.joined().contains("hunter2"))
    }

    @Test func `fields without an effect are reported once each`() throws {
        let text = ["a", "b"].map { resource("User", $0, "template: {}", metadata: "namespace: n") }
        #expect(
            try read(text.joined()).diagnostics.warningLines == [
                "f:3: warning: metadata.namespace has no effect, because only Kubernetes uses it. (2 times)",
                "f:4: warning: spec.template has no effect, because no Secret is created. (2 times)",
            ])
    }

    @Test func `two resources for one topic are an error`() throws {
        let text = resource("Topic", "a", "") + resource("Topic", "b", "topicName: a")
        #expect(
            try read(text).diagnostics.errorLines == [
                "f:9: error: Topic a is already declared at f:3."
            ])
    }

    @Test func `a Secret that SOPS has encrypted provides no password`() throws {
        let reader = try read(
            "kind: Secret\nmetadata: {name: s}\nstringData: {k: 'ENC[AES256_GCM]'}\nsops: {mac: m}")
        #expect(throws: FieldError.self) {
            try reader.secretValue(SecretReference(name: "s", key: "k"))
        }
    }

    @Test func `resources of two Strimzi clusters need consent or a selection`() throws {
        let text = ["a", "b"].map {
            resource("Topic", $0, "", metadata: "labels: {strimzi.io/cluster: \($0)}")
        }.joined()
        #expect(try plan(text).risks.count == 1)
        #expect(try read(text, selecting: "b").declarations.topics.map(\.name) == ["b"])
    }

    @Test(arguments: ["topics:", "topics", "all", "settings:a", ""])
    func `a prune scope without a prefix is rejected`(scope: String) {
        #expect(throws: ToolFailure.self) { try ApplyCommand.pruneScope([scope]) }
    }

    // MARK: Topics

    @Test mutating func `equal values in another notation are no change`() throws {
        addTopic(
            "a",
            [
                "retention.ms": "604800000", "min.cleanable.dirty.ratio": "0.1",
                "preallocate": "true",
                "cleanup.policy": "compact,delete",
            ])
        let configs =
            "retention.ms: 6.048e+08, min.cleanable.dirty.ratio: '0.10', preallocate: True, "
            + "cleanup.policy: [compact, delete]"
        #expect(try plan(resource("Topic", "a", "partitions: 2, config: {\(configs)}")).steps == [])
    }

    @Test(arguments: [
        ("partitions: 3", true), ("config: {retention.ms: 999}", true),
        ("config: {retention.ms: 1001}", false), ("config: {retention.ms: -1}", false),
        ("config: {retention.bytes: 1000000}", true), ("config: {cleanup.policy: compact}", true),
        ("config: {cleanup.policy: delete}", false), ("config: {delete.retention.ms: 1}", false),
        ("config: {unclean.leader.election.enable: true}", true),
        ("config: {segment.ms: 1}", false), ("config: {file.delete.delay.ms: 1}", true),
    ])
    mutating func `only a change that discards records or moves keys needs consent`(
        spec: String, needsConsent: Bool
    ) throws {
        addTopic("a")
        #expect(
            try plan(resource("Topic", "a", spec)).steps.map(\.risks.isEmpty) == [!needsConsent])
    }

    @Test(arguments: [
        ("min.insync.replicas", "2", "1"), ("flush.before.ack", "true", "false"),
        ("flush.messages", "1", "1000"), ("flush.ms", "100", "1000"),
        ("remote.log.copy.disable", "false", "true"),
        ("unclean.leader.election.enable", "false", "true"),
    ])
    mutating func
        `a weaker or removed durability setting needs consent, and a stronger one does not`(
            key: String, strong: String, weak: String
        ) throws
    {
        addTopic("a", [key: strong])
        for spec in ["config: {\(key): \(weak)}", ""] {
            let weakened = try plan(resource("Topic", "a", spec), prune: ["settings"])
            #expect(weakened.steps.map(\.risks.count) == [1])
        }
        addTopic("a", [key: weak])
        let spec = "config: {\(key): \(strong)}"
        #expect(try plan(resource("Topic", "a", spec)).steps.map(\.risks.count) == [0])
    }

    @Test mutating func `fewer partitions, colliding names and another cluster ID are errors`()
        throws
    {
        addTopic("a")
        for text in [
            resource("Topic", "a", "partitions: 1"),
            resource("Topic", "b.c", "") + resource("Topic", "b_c", ""),
            resource("Topic", "a", "", metadata: "annotations: {martlet/cluster-id: two}"),
        ] {
            #expect(try plan(text).diagnostics.errorCount == 1)
        }
    }

    @Test mutating func `an undeclared config stays unless settings are pruned`() throws {
        addTopic("a", ["retention.ms": "-1", ReassignmentThrottler.leaders: "0:1"])
        let kept = try plan(resource("Topic", "a", ""))
        #expect(kept.steps == [])
        #expect(kept.diagnostics.warningLines.count == 1)
        let pruned = try plan(resource("Topic", "a", ""), prune: ["settings"])
        #expect(pruned.changes.map(\.summary) == ["change topic a: retention.ms -1 -> (not set)"])
        #expect(pruned.steps.map(\.risks.count) == [1])
    }

    @Test mutating func `the configs of a restore are neither pruned nor exported`() throws {
        addTopic("a", ["restore.producer.id": "7", "restore.remote.boundary": "b"])
        #expect(try plan(resource("Topic", "a", ""), prune: ["settings"]).steps == [])
        #expect(!StrimziWriter().lines(for: cluster).joined().contains("restore."))
    }

    @Test(arguments: ["78", "79"])
    mutating func `the fence of a mirror's switch is neither changed, pruned nor exported`(
        messageBytesMax: String
    ) throws {
        addTopic("fenced", ["compression.type": "gzip", "max.message.bytes": messageBytesMax])
        #expect(!StrimziWriter().lines(for: cluster).joined().contains("config"))
        let bare = try plan(resource("Topic", "fenced", ""), prune: ["settings"])
        #expect(bare.steps == [])
        let configs = "config: {compression.type: lz4, max.message.bytes: 900, segment.ms: 5}"
        let declared = try plan(resource("Topic", "fenced", configs))
        #expect(
            declared.changes.map(\.summary) == ["change topic fenced: segment.ms (not set) -> 5"])
        #expect(declared.diagnostics.warningLines.count == 2)
    }

    @Test mutating func `the configs that a fence uses are ordinary configs without a fence`()
        throws
    {
        addTopic("a", ["compression.type": "gzip", "max.message.bytes": "900"])
        #expect(StrimziWriter().lines(for: cluster).joined().contains("max.message.bytes: 900"))
        let changed = try plan(resource("Topic", "a", "config: {compression.type: lz4}"))
        #expect(changed.changes.map(\.summary) == ["change topic a: compression.type gzip -> lz4"])
    }

    @Test mutating func `removing a deletion protection needs consent`() throws {
        addTopic("a", ["deletion.protection.enable": "true"])
        let pruned = try plan(resource("Topic", "a", ""), prune: ["settings"])
        #expect(pruned.steps.map(\.risks.count) == [1])
    }

    @Test mutating func `the throttle of an interrupted run is removed before its topic is pruned`()
        throws
    {
        addTopic("a", [ReassignmentThrottler.leaders: ThrottleMark.entries(for: [BrokerID(3)])])
        #expect(
            try plan("", prune: ["topics:*"]).changes.map(\.summary)
                == ["finish the reassignment of topic a and remove its throttle", "delete topic a"])
    }

    @Test mutating func `only undeclared topics within the scope are deleted`() throws {
        for name: Identifier in ["app-a", "app-b", "app-c", "other", "_schemas"] { addTopic(name) }
        let text =
            resource("Topic", "app-a", "")
            + resource("Topic", "app-b", "", metadata: "annotations: {strimzi.io/managed: 'false'}")
        #expect(try plan(text, prune: ["settings", "users:*"]).steps == [])
        #expect(
            try plan(text, prune: ["topics:app-"]).changes.map(\.summary) == ["delete topic app-c"])
        #expect(
            try plan(text, prune: ["topics:*"]).changes.map(\.summary)
                == ["delete topic app-c", "delete topic other"])
    }

    @Test
    mutating func `replicas are added before the minimum ISR rises, and removed after it falls`()
        throws
    {
        addTopic("a", ["min.insync.replicas": "2"])
        try addLayout(of: "a")
        for index in 0..<2 { cluster.layout?.partitions[index].minInSyncReplicas = 2 }
        let raised = try plan(
            resource("Topic", "a", "replicas: 3, config: {min.insync.replicas: 3}"))
        #expect(
            raised.changes.map(\.summary)
                == [
                    "change topic a: replicas 2 -> 3", "change topic a: min.insync.replicas 2 -> 3",
                ])
        let lowered = try plan(
            resource("Topic", "a", "replicas: 1, config: {min.insync.replicas: 1}"))
        #expect(lowered.diagnostics.errorLines == [])
        #expect(lowered.changes.last?.summary == "change topic a: replicas 2 -> 1")
        #expect(lowered.steps.map(\.risks.count) == [1, 1])
        for spec in ["replicas: 1", "replicas: 4"] {
            #expect(try plan(resource("Topic", "a", spec)).diagnostics.errorCount == 1)
        }
    }

    @Test mutating func `only a throttle with the mark of an earlier run is removed`() throws {
        let mark = ThrottleMark.entries(for: [BrokerID(3)])
        addTopic("own", [ReassignmentThrottler.leaders: "0:1,\(mark)"])
        addTopic("foreign", [ReassignmentThrottler.leaders: "0:1"])
        let text =
            resource("Topic", "own", "replicas: 2") + resource("Topic", "foreign", "replicas: 2")
        #expect(try plan(text).changes == [.removeThrottle("own", brokers: [BrokerID(3)])])
        try addLayout(of: "foreign")
        #expect(try plan(resource("Topic", "foreign", "replicas: 3")).diagnostics.errorCount == 1)
    }

    // MARK: Users

    private static let readRule =
        "authorization: {type: simple, acls: [{resource: {type: topic, name: t}, operation: Read}]}"

    @Test mutating func `a KafkaUser manages the principals of both kinds of authentication`()
        throws
    {
        for name: Identifier in ["a", "CN=a"] {
            cluster.users[name] = .init(quotas: ["request_percentage": 5])
        }
        func changed(_ spec: String, metadata: String = "", prune: [String] = []) throws -> [String]
        {
            try plan(resource("User", "a", spec, metadata: metadata), prune: prune).changes.map {
                String($0.summary.prefix { $0 != ":" })
            }
        }
        #expect(try changed("authentication: {type: tls}") == ["change the quotas of user a"])
        #expect(try changed("") == ["change the quotas of user CN=a"])
        let unmanaged = "annotations: {strimzi.io/managed: 'false'}"
        #expect(try changed("", metadata: unmanaged, prune: ["users:*"]) == [])
        #expect(try plan("", prune: ["users:a"]).steps.count == 2)
    }

    @Test mutating func `ACLs are an error on a cluster without an authorizer`() throws {
        cluster.hasAuthorizer = false
        #expect(try plan(resource("User", "a", Self.readRule)).diagnostics.errorCount == 1)
    }

    @Test mutating func `an ACL host that the cluster would reject or never match is reported`()
        throws
    {
        func text(host: String) -> String {
            resource(
                "User", "a",
                Self.readRule.replacing("operation:", with: "host: \(host), operation:"))
        }
        #expect(try read(text(host: "10.0.0.0/99")).diagnostics.errorCount == 1)
        #expect(try read(text(host: "example.com")).diagnostics.warningLines.count == 1)
        #expect(try plan(text(host: "10.0.0.0/8")).diagnostics.errorCount == 1)
        cluster.supportsCIDRAcls = true
        #expect(try plan(text(host: "10.0.0.0/8")).diagnostics.errorCount == 0)
    }

    @Test func `a missing password is an error only if the resource names a Secret`() throws {
        let login = "authentication: {type: scram-sha-512"
        let generated = try plan(resource("User", "a", "\(login)}")).diagnostics
        #expect(generated.errorCount == 0)
        #expect(generated.warningLines.joined().contains("MARTLET_SECRET_A_PASSWORD"))
        let reference = "password: {valueFrom: {secretKeyRef: {name: my-s, key: k}}}"
        let named = try plan(resource("User", "a", "\(login), \(reference)}")).diagnostics
        #expect(named.errorLines.joined().contains("MARTLET_SECRET_MY_S_K"))
    }

    @Test mutating func `an export has an empty plan, even if everything is pruned`() throws {
        addTopic("Odd_name", ["retention.ms": "9223372036854775807", "cleanup.policy": ""])
        addTopic("123")
        cluster.users["*"] = .init(
            acls: [
                AclBinding(
                    .deny, "User:*", from: "::1", .read, on: .group, "no", pattern: .prefixed)
            ])
        cluster.users["CN=a,O=b"] = .init(
            acls: [AclBinding(.allow, "User:CN=a,O=b", .alter, on: .cluster, "kafka-cluster")])
        cluster.users["ann"] = .init(mechanisms: [.sha512], quotas: ["request_percentage": 12.5])
        cluster.users["bob"] = .init(mechanisms: [.sha256])
        let text = StrimziWriter(includesClusterID: true).lines(for: cluster).joined(
            separator: "\n")
        let plan = try plan(text, prune: ["topics:*", "users:*", "settings"])
        #expect(plan.steps == [])
        #expect(plan.diagnostics.errorLines == [])
        #expect(plan.diagnostics.warningLines.map { $0.contains("bob can still log in") } == [true])
    }
}

import Configuration
import Health
import Model
import TestSupport
import Testing

@testable import ClientCore
@testable import ClientRuntime
@testable import Diagnostics
@testable import NodeTools
@testable import ToolKit

@Suite("The checks before a migration")
struct MigrationChecksTests {
    private func summary(_ findings: [HealthFinding?]) -> String {
        findings.compactMap(\.self).map { "\($0.severity.rawValue) \($0.check)" }.joined(
            separator: ", ")
    }

    @Test(arguments: [
        ("zookeeper.connect", "zk:2181", "error zookeeper"),
        ("remote.log.storage.system.enable", "true", ""),
        (
            "remote.log.storage.manager.class.name",
            "io.aiven.kafka.tieredstorage.RemoteStorageManager", ""
        ),
        ("remote.log.storage.manager.class.name", "com.example.Hdfs", "error tiered-storage"),
        ("remote.log.metadata.manager.class.name", "com.example.Sql", "error tiered-storage"),
        ("rsm.config.chunk.size", "4194304", ""),
        ("authorizer.class.name", "com.example.Ranger", "error java-plug-in"),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", ""),
        (
            "listener.name.ext.plain.sasl.server.callback.handler.class", "a.Ldap",
            "error java-plug-in"
        ),
        (
            "metric.reporters", "org.apache.kafka.common.metrics.JmxReporter,a.B",
            "warning java-plug-in"
        ),
        ("group.consumer.assignors", "range,uniform", ""),
        ("listener.name.ext.ssl.keystore.type", "BCFKS", "error key-store"),
        ("ssl.truststore.type", "jks", ""),
        ("num.io.threads", "16", "note ignored-setting"),
        ("num.io.threads", "8", ""),
        ("confluent.balancer.enable", "true", "note ignored-setting"),
        ("num.partitions", "0", "error configuration"),
    ])
    func `a broker setting is classified by its effect on the migration`(
        name: String, value: String, expected: String
    ) {
        #expect(
            summary([MigrationChecks.finding(setting: name, value: value, origin: "f")]) == expected
        )
    }

    @Test func `every setting that is listed as having no effect exists`() {
        #expect(
            SettingTables.withoutEffect.flatMap(\.names).filter { SettingTables.broker($0) == nil }
                == [])
    }

    @Test func `feature levels outside the supported ranges block the migration`() {
        let findings = MigrationChecks.features([
            "metadata.version": 99, "group.version": 1, "future.version": 1, "off.version": 0,
        ])
        #expect(summary(findings) == "error feature-level, error metadata-version")
    }

    @Test func `a topic config of Kafka 3 is reported if Martlet ignores its effective value`() {
        let findings = MigrationChecks.topicConfigs([
            "default": MigrationChecks.kafka3TopicDefaults, "large": ["segment.bytes": "2000000"],
            "small": ["segment.bytes": "1024"],
            "strict": ["message.timestamp.difference.max.ms": "5"],
        ])
        #expect(
            findings.map(\.problem) == [
                "Martlet ignores the topic config message.timestamp.difference.max.ms.",
                "Martlet ignores the topic config segment.bytes.",
            ])
        #expect(findings.map { $0.evidence.prefix { $0 != ":" } } == ["strict", "small"])
    }

    private func status(_ implementations: [NodeImplementation]) -> MigrationStatus {
        let nodes = implementations.enumerated().map { index, implementation in
            MigrationStatus.Node(
                id: BrokerID(Int32(index)), isBroker: true, isController: true,
                isActiveController: false, implementation: implementation, obstacles: [])
        }
        return MigrationStatus(clusterID: "cluster", nodes: nodes, listsAllNodes: true)
    }

    @Test func `the check and the status reject a rolling replacement of several Kafka 3 nodes`() {
        func outcome(_ levels: [Int16]) -> String {
            let status = status(levels.map { .kafka(newestMetadataVersion: $0) })
            let warns = status.lines(for: nil).contains { $0.contains("stop Kafka on all nodes") }
            return "\(MigrationChecks.nodes(status).map(\.check)) \(warns)"
        }
        #expect(outcome([21, 22]) == #"["kafka-version"] true"#)
        #expect(outcome([21]) == "[] false")
        #expect(outcome([22, 22]) == "[] false")
    }

    @Test func `a node whose release is unknown causes a warning`() {
        let findings = MigrationChecks.nodes(status([.martlet, .unknown(reason: "no route")]))
        #expect(summary(findings) == "warning not-checked")
        #expect(findings.map(\.evidence) == ["node 1: no route"])
    }

    @Test func `a broker without a metadata version is in ZooKeeper mode`() {
        let versions = NodeApiVersions(
            entries: [], supportedFeatures: [:], finalizedFeatures: [:], finalizedEpoch: -1)
        #expect(summary([MigrationChecks.mode(versions)]) == "error zookeeper")
    }

    @Test
    func `old message formats block the migration, and unreadable partitions cause a warning`() {
        let findings = MigrationChecks.messageFormats([
            TopicPartition("t", 0): .success(2), TopicPartition("t", 1): .success(nil),
            TopicPartition("t", 2): .success(1), TopicPartition("t", 3): .failure(.closed),
        ])
        #expect(summary(findings) == "error message-format, warning not-checked")
    }
}

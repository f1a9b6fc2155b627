import Configuration
import Model
import TestSupport
import Testing

@testable import ClientCore
@testable import ClientRuntime
@testable import Diagnostics
@testable import NodeTools
@testable import ToolKit

@Suite("The rules for stopping a node during a migration")
struct StopSafetyTests {
    /// Returns the checks that forbid stopping node 1 of three combined nodes. A `!` marks a permanent obstacle.
    private func obstacles(
        topic: ClusterSnapshot.Topic = DoctorTests.topic(), caughtUp: Set<BrokerID> = [1, 2, 3],
        reassignments: [OngoingReassignment] = [],
        _ change: (inout ClusterSnapshot) -> Void = { _ in }
    ) -> [String] {
        var snapshot = DoctorTests.snapshot(change)
        snapshot.topics = [topic]
        let safety = StopSafety(
            snapshot: snapshot, caughtUpVoters: caughtUp, reassignments: .success(reassignments))
        return safety.obstacles(toStopping: 1).map { $0.check + ($0.isPermanent ? "!" : "") }
    }

    @Test func `a node of a healthy cluster is safe to stop`() {
        #expect(obstacles() == [])
    }

    @Test func `a voter is not safe to stop while another voter is behind`() {
        #expect(obstacles(caughtUp: [1, 2]) == ["quorum"])
        #expect(obstacles(caughtUp: [2, 3]) == [])
    }

    @Test func `a quorum of one or two voters cannot lose a node`() {
        #expect(obstacles { $0.quorum = .success(DoctorTests.quorum([1])) } == ["quorum-size!"])
        #expect(obstacles { $0.quorum = .success(DoctorTests.quorum([1, 1])) } == ["quorum-size!"])
    }

    @Test func `a killed broker that is still in the ISR does not count as in sync`() {
        #expect(obstacles { $0.reachability[3] = .down(reason: "refused") } == ["isr"])
    }

    @Test func `two copies must remain even if the minimum ISR is one`() {
        #expect(obstacles(topic: DoctorTests.topic(isr: [1, 2], minInSync: 1)) == ["isr"])
        #expect(
            obstacles(topic: DoctorTests.topic(replicas: [1, 2], isr: [1, 2], minInSync: 1)) == [])
    }

    @Test func `a broker outside the ISR is safe to stop, so that it can be rolled back`() {
        #expect(obstacles(topic: DoctorTests.topic(leader: 2, isr: [2])) == [])
    }

    @Test func `a partition that needs all its replicas is a permanent obstacle`() {
        #expect(obstacles(topic: DoctorTests.topic(minInSync: 3)) == ["replication-factor!"])
        #expect(
            obstacles(topic: DoctorTests.topic(replicas: [1], isr: [1])) == ["replication-factor!"])
    }

    @Test func `only a reassignment that involves the broker is an obstacle`() {
        func moving(_ replicas: [BrokerID]) -> [OngoingReassignment] {
            [
                OngoingReassignment(
                    partition: TopicPartition("t", 0), replicas: replicas, adding: [3], removing: []
                )
            ]
        }
        #expect(obstacles(reassignments: moving([1, 3])) == ["reassignment"])
        #expect(obstacles(reassignments: moving([2, 3])) == [])
    }

    @Test func `a node is not safe to stop if the quorum or the topics cannot be read`() {
        #expect(obstacles { $0.quorum = .failure(.closed) } == ["unknown"])
        #expect(obstacles { $0.topicsFailure = .closed } == ["unknown"])
    }
}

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

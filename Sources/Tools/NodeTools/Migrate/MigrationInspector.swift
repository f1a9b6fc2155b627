internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import ToolKit

/// Reads a running cluster's versions, settings and oldest records, and applies `MigrationChecks` to them.
struct MigrationInspector: Sendable {
    let admin: Admin
    let observer: MigrationObserver
    let output: ToolOutput

    /// The number of partitions between two progress lines.
    private static let partitionsPerStep = 2_000
    /// The number of topics in one DescribeConfigs request.
    private static let topicsPerRequest = 500
    private static let explicitSources: Set<ConfigSource> = [
        .staticBroker, .dynamicBroker, .dynamicDefaultBroker,
    ]

    /// Returns the findings, and the cluster's status unless the cluster runs in ZooKeeper mode.
    func inspect() async throws(ToolFailure) -> (report: DoctorReport, status: MigrationStatus?) {
        let versions: NodeApiVersions
        do { versions = try await admin.apiVersions() } catch { throw ToolFailure(error) }
        if let finding = MigrationChecks.mode(versions) {
            return (DoctorReport(findings: [finding], examined: [("brokers", 1)]), nil)
        }
        let observation: MigrationObserver.Observation
        do { observation = try await observer.observe() } catch { throw error.toolFailure }
        let snapshot = observation.snapshot
        let status = MigrationStatus(observation)
        let brokers = snapshot.unfencedBrokers.filter { snapshot.reachability[$0.id] == .reachable }
        var findings = MigrationChecks.features(versions.finalizedFeatures)
        findings += MigrationChecks.nodes(status)
        findings += await settings(of: brokers.map(\.id))
        findings += await topicConfigs(snapshot.topics.map(\.description.name))
        findings += await messageFormats(snapshot)
        let examined = [
            ("nodes", status.nodes.count), ("topics", snapshot.topics.count),
            ("partitions", snapshot.partitions.count),
        ]
        return (DoctorReport(findings: findings, examined: examined), status)
    }

    /// Checks the static and dynamic settings. Brokers that have the same value share one finding.
    private func settings(of brokers: [BrokerID]) async -> [HealthFinding] {
        var findings: [HealthFinding] = []
        var holders: [ConfigSetting: [BrokerID]] = [:]
        for broker in brokers {
            do {
                let resource = ConfigResource(.broker, Identifier(node: broker))
                for entry in try await admin.describeConfigs([resource]).flatMap(\.entries)
                where Self.explicitSources.contains(entry.source) {
                    holders[ConfigSetting(entry.name, entry.value), default: []].append(broker)
                }
            } catch {
                findings.append(
                    MigrationChecks.notChecked(
                        "configuration of broker \(broker.rawValue)", error,
                        permission: "DescribeConfigs on the cluster"))
            }
        }
        if holders[ConfigSetting("remote.log.storage.system.enable", "true")] != nil {
            findings.append(MigrationChecks.hiddenTieredStorageSettings)
        }
        let sorted = holders.sorted { ($0.key.name, $0.value[0]) < ($1.key.name, $1.value[0]) }
        return findings
            + sorted.compactMap { setting, brokers in
                MigrationChecks.finding(
                    setting: setting.name, value: setting.value,
                    origin:
                        "broker\(brokers.count == 1 ? "" : "s") \(abbreviatedList(brokers.map(\.rawValue)))"
                )
            }
    }

    private func topicConfigs(_ topics: [Identifier]) async -> [HealthFinding] {
        let names = MigrationChecks.kafka3TopicDefaults.keys.sorted()
        var values: [Identifier: [String: String]] = [:]
        for start in stride(from: 0, to: topics.count, by: Self.topicsPerRequest) {
            let some = Array(topics[start...].prefix(Self.topicsPerRequest))
            do {
                values.merge(try await admin.topicConfigs(names, of: some)) { $1 }
            } catch {
                return [
                    MigrationChecks.notChecked(
                        "configuration of the topics", error,
                        permission: "DescribeConfigs on the topics")
                ]
            }
        }
        return MigrationChecks.topicConfigs(values)
    }

    private func messageFormats(_ snapshot: ClusterSnapshot) async -> [HealthFinding] {
        let all = snapshot.partitions.map { TopicPartition($0.description.name, $1.partition) }
        var formats: Admin.MessageFormats = [:]
        for start in stride(from: 0, to: all.count, by: Self.partitionsPerStep) {
            if start > 0 {
                output.error("Read the oldest record of \(start) of \(all.count) partitions.")
            }
            let step = Array(all[start...].prefix(Self.partitionsPerStep))
            do {
                formats.merge(try await admin.oldestMessageFormats(of: step)) { $1 }
            } catch {
                for partition in step { formats[partition] = .failure(error) }
            }
        }
        return MigrationChecks.messageFormats(formats)
    }
}

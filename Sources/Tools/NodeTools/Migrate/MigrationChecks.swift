internal import ClientRuntime
internal import Configuration
internal import Diagnostics
internal import Health
internal import Metadata
internal import Model
internal import ToolKit

/// The rules of `martlet migrate check`, as pure functions from a cluster's state to findings. An error blocks the
/// migration. A warning describes downtime, a lost function or a check that could not run. A note describes a change.
enum MigrationChecks {
    /// The defaults of the topic configs that Kafka 4 has removed, or for which Kafka 3 accepts more values.
    static let kafka3TopicDefaults = [
        "message.downconversion.enable": "true",
        "message.timestamp.difference.max.ms": "\(Int64.max)", "segment.bytes": "1073741824",
    ]

    /// The changes that every migrated cluster sees.
    static let generalNotes = [
        HealthFinding(
            .note, "durability", "Martlet syncs to disk before it acknowledges an acks=all write.",
            evidence: "log.flush.before.ack is true by default",
            remedy: .disableSyncsIfSlow),
        HealthFinding(
            .note, "monitoring", "Martlet has no JMX port.",
            evidence: "it serves /metrics on http.listener, by default 127.0.0.1:9644",
            remedy: .monitorHTTPListener),
    ]

    static func zooKeeperMode(evidence: String) -> HealthFinding {
        HealthFinding(
            .error, "zookeeper",
            "The cluster runs in ZooKeeper mode, and Martlet supports only KRaft.",
            evidence: evidence,
            remedy: .migrateToKRaft)
    }

    /// Returns an error if a broker runs in ZooKeeper mode. Only a KRaft broker reports `metadata.version`.
    static func mode(_ versions: NodeApiVersions) -> HealthFinding? {
        guard versions.finalizedFeatures[FeatureName.metadataVersion] == nil else { return nil }
        return zooKeeperMode(evidence: "the broker reports no metadata.version")
    }

    /// Returns an error for each finalized feature level that this build does not support.
    static func features(_ finalized: [String: Int16]) -> [HealthFinding] {
        finalized.sorted { $0.key < $1.key }.compactMap { name, level in
            let supported = BootstrapRecords.finalizable.first { $0.name == name }?.levels ?? 0...0
            guard !supported.contains(level) else { return nil }
            let isMetadata = name == FeatureName.metadataVersion
            let text = { isMetadata ? MetadataVersionName.text($0) : "\($0)" }
            let remedy: Remedy =
                if level < supported.lowerBound {
                    .raiseFeatureLevel
                } else if isMetadata {
                    .useNewerRelease
                } else {
                    .lowerFeatureLevel
                }
            return HealthFinding(
                .error, isMetadata ? "metadata-version" : "feature-level",
                "Martlet does not support \(name) \(text(level)).",
                evidence:
                    "it supports \(text(supported.lowerBound)) to \(text(supported.upperBound))",
                remedy: remedy)
        }
    }

    /// Checks the nodes' releases, and whether the nodes can be stopped one at a time.
    static func nodes(_ status: MigrationStatus) -> [HealthFinding] {
        var findings: [HealthFinding] = []
        let old = status.nodesThatPreventRollingReplacement
        if !old.isEmpty {
            findings.append(
                HealthFinding(
                    .error, "kafka-version",
                    "The nodes cannot be replaced one at a time, because Martlet cannot join a quorum of Kafka 3.",
                    evidence: abbreviatedList(
                        old.map { "node \($0.id.rawValue): \($0.implementation.title)" }),
                    remedies: Remedy.forKafka3Cluster))
        }
        let unknown = status.nodes.compactMap { node -> String? in
            guard case .unknown(let reason) = node.implementation else { return nil }
            return "node \(node.id.rawValue): \(reason)"
        }
        if !unknown.isEmpty {
            findings.append(
                HealthFinding(
                    .warning, "not-checked",
                    "The releases of some nodes are unknown, and Martlet cannot join a quorum of Kafka 3.",
                    evidence: abbreviatedList(unknown),
                    remedy: .repeatCheck(
                        "from a host that reaches these nodes, with --controller-config if they need a login"
                    )))
        }
        func evidence(permanent: Bool) -> String? {
            let reasons = status.nodes.flatMap { node in
                node.obstacles.filter { $0.isPermanent == permanent }.map {
                    "Node \(node.id.rawValue): \($0.reason)"
                }
            }
            return reasons.isEmpty ? nil : reasons.prefix(3).joined(separator: " ")
        }
        if let evidence = evidence(permanent: true) {
            findings.append(
                HealthFinding(
                    .warning, "downtime", "Replacing some nodes causes downtime.",
                    evidence: evidence,
                    remedy: .avoidDowntime))
        }
        if let evidence = evidence(permanent: false) {
            findings.append(
                HealthFinding(
                    .warning, "health", "Some nodes cannot be stopped safely now.",
                    evidence: evidence,
                    remedy: .migrateWhenHealthy))
        }
        return findings
    }

    /// Reports the topic configs that have an effect in Kafka 3 and that Martlet ignores.
    ///
    /// - Parameter values: For each topic, the effective values of the configs in `kafka3TopicDefaults`.
    static func topicConfigs(_ values: [Identifier: [String: String]]) -> [HealthFinding] {
        let changed = values.mapValues { $0.filter { kafka3TopicDefaults[$0.key] != $0.value } }
        return IgnoredTopicConfig.all(in: changed.map { ($0.key.text, $0.value) }).map { config in
            HealthFinding(
                .warning, "ignored-setting", "Martlet ignores the topic config \(config.name).",
                evidence: "\(abbreviatedList(config.topics)): \(config.cause)",
                remedy: .replaceIgnoredConfig)
        }
    }

    /// Reports partitions that start with a message format from before Kafka 0.11, and those that could not be read.
    static func messageFormats(_ formats: Admin.MessageFormats) -> [HealthFinding] {
        var old: [TopicPartition] = []
        var unread: [(partition: TopicPartition, error: ClientError)] = []
        for (partition, result) in formats.sorted(by: { $0.key < $1.key }) {
            switch result {
            case .success(let magic?) where magic < 2: old.append(partition)
            case .success: break
            case .failure(let error): unread.append((partition, error))
            }
        }
        var findings = old.isEmpty ? [] : [oldMessageFormat(in: abbreviatedList(old))]
        if let first = unread.first {
            let subject = "message format of \(abbreviatedList(unread.map(\.partition)))"
            findings.append(notChecked(subject, first.error, permission: "Read on the topics"))
        }
        return findings
    }

    static func oldMessageFormat(in place: String) -> HealthFinding {
        HealthFinding(
            .error, "message-format", "Martlet does not serve message formats v0 and v1.",
            evidence: "records from before Kafka 0.11 are in \(place)",
            remedies: Remedy.forOldMessageFormats)
    }

    static func notChecked(_ subject: String, _ error: ClientError, permission: String)
        -> HealthFinding
    {
        HealthFinding(
            .warning, "not-checked", "The \(subject) could not be checked.",
            evidence: error.description,
            remedy: .repeatCheck("when the cluster is healthy, as a user with \(permission)"))
    }
}

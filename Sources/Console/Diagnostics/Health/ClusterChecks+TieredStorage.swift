internal import ClientRuntime
internal import Model

extension ClusterChecks {
    /// The age at which a failed read is reported as a note instead of an error. Only a later successful read of the
    /// same partition clears the failure, and such a read may never happen.
    private static let recentReadFailureAge = Duration.minutes(5)

    /// Reports the failed operations of tiered partitions, with one finding for each broker,
    /// operation and cause.
    static func checkTieredStorage(_ snapshot: ClusterSnapshot) -> [HealthFinding] {
        let examined = Set(
            snapshot.partitions.map { TopicPartition($0.description.name, $1.partition) })
        return snapshot.tieredPartitions.flatMap { report -> [HealthFinding] in
            switch report.result {
            case .success(let statuses):
                return tieredStorageFindings(
                    statuses.filter { examined.contains($0.partition) }, of: report.broker)
            case .failure(let error):
                return [
                    HealthFinding(
                        .warning, "remote-unknown",
                        "The tiered partitions of broker \(report.broker.rawValue) were not checked.",
                        evidence: error.description,
                        remedy:
                            "repeat the check with a principal that has the Describe permission on the cluster"
                    )
                ]
            }
        }
    }

    static func tieredStorageFindings(_ statuses: [TieredPartitionStatus], of broker: BrokerID)
        -> [HealthFinding]
    {
        var findings: [HealthFinding] = []
        let loading = statuses.filter { !$0.isMetadataLoaded && $0.describesRemoteLog }.map(
            \.partition
        )
        .sorted()
        if !loading.isEmpty {
            findings.append(
                HealthFinding(
                    .warning, "remote-metadata",
                    "Broker \(broker.rawValue) has not loaded the metadata of its remote segments, so it can "
                        + "neither read nor upload segments.",
                    evidence: abbreviatedList(loading),
                    remedy:
                        "this is normal for a short time after a start; otherwise run martlet explain "
                        + "topic __remote_log_metadata"))
        }
        let failures = statuses.flatMap { status in status.failures.map { (status.partition, $0) } }
        for operation in TieredPartitionStatus.Operation.allCases {
            let byCause = Dictionary(grouping: failures.filter { $1.operation == operation }) {
                $1.cause
            }
            for (_, entries) in byCause.sorted(by: { $0.key < $1.key }) {
                guard let latest = entries.map(\.1).min(by: { $0.age < $1.age }) else { continue }
                findings.append(finding(latest, in: entries.map(\.0).sorted(), of: broker))
            }
        }
        return findings
    }

    private static func finding(
        _ failure: TieredPartitionStatus.Failure, in partitions: [TopicPartition],
        of broker: BrokerID
    ) -> HealthFinding {
        let (cause, remedy) = explanation(ofCause: failure.cause)
        let severity: HealthFinding.Severity
        let problem: String
        switch failure.operation {
        case .upload:
            severity = .error
            problem = "cannot upload segments, because \(cause). The segments stay on its disk."
        case .read:
            severity = failure.age < recentReadFailureAge ? .error : .note
            problem = "could not read remote segments, because \(cause)."
        case .delete:
            severity = .warning
            problem = "cannot delete remote segments, because \(cause)."
        case .lead:
            severity = .error
            problem =
                "cannot start to lead, because \(cause). Its log may end below the remote segments, so "
                + "the partitions are unavailable."
        case .configure:
            severity = .error
            problem =
                "has replicas of tiered topics, but \(cause). It can neither serve nor copy remote records, "
                + "and uploads no segments."
        case .enable:
            severity = .error
            problem =
                "has remote records, but \(cause). Retention deletes nothing, and new replicas cannot "
                + "start."
        case .follow:
            severity = .error
            problem =
                "cannot start to replicate from tiered storage, because \(cause). Its replicas stay out of "
                + "the ISR."
        case .restore:
            severity = .error
            problem =
                "cannot restore its lost producer snapshots, because \(cause). It rejects read_committed "
                + "fetches and uploads no segments."
        }
        return HealthFinding(
            severity, "remote-\(failure.operation.rawValue)",
            "Broker \(broker.rawValue) \(problem)",
            evidence:
                "\(abbreviatedList(partitions)); \(failure.age.rounded) ago: \(failure.message)",
            remedy: remedy)
    }

    private static func explanation(ofCause cause: String) -> (cause: String, remedy: String) {
        let restore =
            "run martlet verify --config FILE to find all damaged segments; restore their objects from a "
            + "copy of the bucket, or move the consumers past their offsets"
        return switch cause {
        case "access-denied":
            (
                "the object store rejects its credentials",
                "correct the broker's credentials, and allow them to list, read, write and delete objects"
            )
        case "missing-credentials":
            (
                "it has found no credentials for the object store",
                "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for the broker, or repair its source of credentials"
            )
        case "missing-bucket":
            (
                "the bucket or directory does not exist, or lacks the cluster's objects",
                "correct the location in the broker's settings, create the bucket, or mount the directory"
            )
        case "unavailable":
            (
                "the object store is unavailable",
                "check the object store and the network path to it; the broker retries by itself"
            )
        case "not-configured":
            (
                "no object store is configured",
                "set remote.log.storage.url as on the other brokers, and restart the broker"
            )
        case "topic-not-tiered":
            (
                "their topic does not enable tiered storage",
                "set remote.storage.enable=true to keep the remote records, or remote.log.delete.on.disable=true to "
                    + "delete them"
            )
        case "missing-object": ("an object is missing", restore)
        case "corrupt-object": ("an object is corrupt or truncated", restore)
        case "encryption":
            (
                "an encryption key is missing or wrong",
                "list every key pair that has ever encrypted a segment in rsm.config.encryption.key.pairs"
            )
        case "foreign-bucket":
            (
                "another cluster uses the same bucket and prefix",
                "give each cluster a prefix of its own"
            )
        case "metadata":
            (
                "the topic __remote_log_metadata is unavailable or incomplete",
                "run martlet explain topic __remote_log_metadata"
            )
        case "local-log": ("a local segment cannot be read", "check the broker's disk and its log")
        default:
            (
                "the object store rejects its requests",
                "correct the cause that the store's response names"
            )
        }
    }
}

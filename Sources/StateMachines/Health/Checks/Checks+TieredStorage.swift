internal import Model

extension ClusterHealthData {
    var tieredStorageFindings: [HealthFinding] {
        observedNodes.flatMap { $0.loadingFindings + $0.hungUploadFindings + $0.failureFindings }
    }
}

/// The checks of a broker's tiered partitions.
extension NodeHealthData {
    /// The age at which a failed read from remote storage is downgraded from the severity `error` to `note`. The
    /// downgrade is needed because only a successful read of the same partition clears the failure, and such a read may
    /// never happen.
    private static let recentReadFailureAge = Duration.minutes(5)

    fileprivate var loadingFindings: [HealthFinding] {
        let loading = tieredPartitions.filter { !$0.isMetadataLoaded && $0.describesRemoteLog }
            .map(\.partition).sorted()
        guard !loading.isEmpty else { return [] }
        return [
            HealthFinding(
                .warning, .remoteMetadata,
                "Broker \(id.rawValue) has not loaded the metadata of its remote segments, so it can "
                    + "neither read nor upload segments.", evidence: abbreviatedList(loading),
                remedies: [.explainRemoteMetadata]
            ).about(partitions: loading)
        ]
    }

    /// Reports uploads to remote storage that neither fail nor make progress.
    fileprivate var hungUploadFindings: [HealthFinding] {
        let hung = tieredPartitions.filter(\.hasHungUpload)
        guard let longest = hung.compactMap(\.uploadStall).max() else { return [] }
        let names = hung.map(\.partition).sorted()
        return [
            HealthFinding(
                .warning, .remoteUpload,
                "An upload of broker \(id.rawValue) hangs. The segments stay on its disk.",
                evidence: "\(abbreviatedList(names)); no progress for \(longest.rounded)",
                remedies: [.checkStore]
            ).about(partitions: names)
        ]
    }

    /// Reports the failed operations on remote storage, with one finding for each operation and cause.
    fileprivate var failureFindings: [HealthFinding] {
        let failures = tieredPartitions.flatMap { status in
            status.failures.map { (partition: status.partition, failure: $0) }
        }
        return TieredPartitionStatus.Operation.allCases.flatMap { operation in
            let byCause = Dictionary(
                grouping: failures.filter { $0.failure.operation == operation }, by: \.failure.cause
            )
            return byCause.sorted { $0.key < $1.key }.compactMap { _, entries in
                entries.map(\.failure).min { $0.age < $1.age }.map {
                    finding($0, in: entries.map(\.partition).sorted())
                }
            }
        }
    }

    private func finding(_ failure: TieredPartitionStatus.Failure, in names: [TopicPartition])
        -> HealthFinding
    {
        let cause = Self.explanation(ofCause: failure.cause)
        let kind: (severity: HealthFinding.Severity, check: HealthCheck)
        let problem: String
        switch failure.operation {
        case .upload:
            kind = (.warning, .remoteUpload)
            problem = "cannot upload segments, because \(cause). The segments stay on its disk."
        case .read:
            // A missing or corrupt object stays an error regardless of the failure's age, because retries cannot fix
            // it.
            let isDamage = ["missing-object", "corrupt-object"].contains(failure.cause)
            kind = (
                isDamage || failure.age < Self.recentReadFailureAge ? .error : .note, .remoteRead
            )
            problem = "could not read remote segments, because \(cause)."
        case .delete:
            kind = (.warning, .remoteDelete)
            problem = "cannot delete remote segments, because \(cause)."
        case .lead:
            kind = (.error, .remoteLead)
            problem =
                "cannot start to lead, because \(cause). Its log may end below the remote segments, so "
                + "the partitions are unavailable."
        case .configure:
            kind = (.error, .remoteConfigure)
            problem =
                "has replicas of tiered topics, but \(cause). It can neither serve nor copy remote records, "
                + "and uploads no segments."
        case .enable:
            kind = (.warning, .remoteEnable)
            problem =
                "has remote records, but \(cause). Retention deletes nothing, and new replicas cannot start."
        case .follow:
            kind = (.warning, .remoteFollow)
            problem =
                "cannot start to replicate from tiered storage, because \(cause). Its replicas stay out of "
                + "the ISR."
        case .restore:
            kind = (.error, .remoteRestore)
            problem =
                "cannot restore its lost producer snapshots, because \(cause). It rejects read_committed "
                + "fetches and uploads no segments."
        }
        // Report missing or rejected credentials with the severity `error`. Only an operator can fix them, and they
        // also make every read of remote records fail.
        let lacksCredentials = ["access-denied", "missing-credentials"].contains(failure.cause)
        return HealthFinding(
            lacksCredentials && kind.severity == .warning ? .error : kind.severity, kind.check,
            "Broker \(id.rawValue) \(problem)",
            evidence: "\(abbreviatedList(names)); \(failure.age.rounded) ago: \(failure.message)",
            remedies: Remedy.forRemoteFailure(cause: failure.cause, in: names[0].topic)
        ).about(partitions: names)
    }

    private static func explanation(ofCause cause: String) -> String {
        switch cause {
        case "access-denied": "the object store rejects its credentials"
        case "missing-credentials": "it has found no credentials for the object store"
        case "missing-bucket":
            "the bucket or directory does not exist, or lacks the cluster's objects"
        case "unavailable": "the object store is unavailable"
        case "not-configured": "no object store is configured"
        case "topic-not-tiered": "their topic does not enable tiered storage"
        case "missing-object": "an object is missing"
        case "corrupt-object": "an object is corrupt or truncated"
        case "encryption": "an encryption key is missing or wrong"
        case "foreign-bucket": "another cluster uses the same bucket and prefix"
        case "unconfirmed-owner": "its cluster may be a copy of another cluster"
        case "metadata": "the topic __remote_log_metadata is unavailable or incomplete"
        case "local-log": "a local segment cannot be read"
        default: "the object store rejects its requests"
        }
    }
}

extension TieredPartitionStatus {
    /// An upload counts as stalled once it has taken this much longer than the expected transfer time of its segment.
    private static let uploadStallMax = Duration.seconds(20)
    /// The lowest expected upload rate, from which the check computes how long a segment's upload may take. The check
    /// needs this estimate because a broker cannot observe the progress of a single object's transfer.
    private static let bytesPerSecondMin: Int64 = 4 << 20

    fileprivate var hasHungUpload: Bool {
        guard let uploadStall else { return false }
        let segmentBytes = max(uploadLagBytes, 0) / max(uploadLagSegments, 1)
        return uploadStall >= Self.uploadStallMax + .seconds(segmentBytes / Self.bytesPerSecondMin)
    }
}

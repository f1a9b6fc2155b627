internal import Model

/// The health checks for the failures that clients experience. These checks do not depend on the cause of a failure, so
/// they also detect the faults that no other check covers.
extension ClusterHealthData {
    var clientFindings: [HealthFinding] {
        observedNodes.flatMap {
            $0.failingRequestFindings + $0.failingServiceFindings + $0.hangingTransactionFindings
                + $0.sustainedFailureFindings
        }
    }
}

extension NodeHealthData {
    /// How long requests must keep failing before a health check reports them. A normal failover or repair takes less
    /// time.
    private static let failureNotice = Duration.seconds(10)

    /// Reports the partitions whose writes or reads keep failing.
    fileprivate var failingRequestFindings: [HealthFinding] {
        FailingRequests.Operation.allCases.compactMap { operation in
            let failing = failingRequests.filter {
                $0.operation == operation && $0.duration >= Self.failureNotice
            }
            guard let longest = failing.max(by: { $0.duration < $1.duration }) else { return nil }
            let (names, isWrite) = (failing.map(\.partition), operation == .write)
            return HealthFinding(
                .error, isWrite ? .writesFailing : .readsFailing,
                "\(isWrite ? "Writes to" : "Reads of") \(counted(names.count, "partition")) keep failing on "
                    + "broker \(id.rawValue).",
                evidence:
                    "\(abbreviatedList(names)); for \(longest.duration.rounded): \(longest.cause)",
                remedies: [.explain(longest.partition)]
            ).about(partitions: names)
        }
    }

    /// Reports a broker on which requests keep failing because a coordinator is unavailable, or on which a quota blocks
    /// a client.
    fileprivate var failingServiceFindings: [HealthFinding] {
        failingServices.filter { $0.duration >= Self.failureNotice }.map { failing in
            let evidence = "for \(failing.duration.rounded): \(failing.cause)"
            switch failing.kind {
            case .coordinator:
                return HealthFinding(
                    .error, .coordinatorFailing,
                    "Groups or transactions keep failing on broker \(id.rawValue), because a coordinator is "
                        + "unavailable or cannot write.",
                    evidence: evidence,
                    remedies: [.restoreInternalTopics, .repairCoordinatorWrites])
            case .quota:
                // The finding is only a warning, because the quota protects the other clients as intended.
                return HealthFinding(
                    .warning, .clientThrottled,
                    "A quota blocks a client of broker \(id.rawValue) for so long that its requests time out.",
                    evidence: evidence, remedies: [.raiseQuota]
                ).about(broker: id)
            }
        }
    }

    /// Reports the listeners, APIs, partitions and tasks that keep failing for any cause (decision 0518).
    fileprivate var sustainedFailureFindings: [HealthFinding] {
        let rejected = sustainedFailures.filter { $0.scope == .partition }
        // Do not report the failures of the Produce and Fetch APIs if the health report already lists these failures
        // for specific partitions, which is more precise.
        let operations = failingRequests.filter { $0.duration >= Self.failureNotice }.map(
            \.operation)
        let described = [
            "Produce": !rejected.isEmpty || operations.contains(.write),
            "Fetch": operations.contains(.read),
        ]
        let others = sustainedFailures.filter {
            $0.scope != .partition && described[$0.name] != true
        }
        let partitions = Set(rejected.compactMap { TopicPartition(parsing: $0.name) }).sorted()
        return (rejected.prefix(1) + others).map { finding(of: $0, rejected: partitions) }
    }

    /// Returns the health finding for a listener, an API, a partition or a background task that keeps failing.
    ///
    /// - Parameter rejected: The partitions for which this node rejects every write.
    private func finding(of failure: SustainedFailure, rejected: [TopicPartition]) -> HealthFinding
    {
        let (node, name) = (id.rawValue, failure.name)
        let (check, problem): (HealthCheck, String) =
            switch failure.scope {
            case .listener:
                (
                    .connectionsRejected,
                    "Connections to listener \(name) of node \(node) keep failing."
                )
            case .api: (.requestsFailing, "\(name) requests keep failing on node \(node).")
            case .partition:
                (
                    .writesFailing,
                    "Broker \(node) rejects every write to \(abbreviatedList(rejected))."
                )
            case .task: (.taskFailing, "A background task of node \(node) has failed: \(name).")
            case .configuration:
                (.taskFailing, "Node \(node) could not apply its dynamic configs: \(name).")
            }
        let isPartition = failure.scope == .partition
        let period = failure.duration >= .seconds(1) ? "for \(failure.duration.rounded): " : ""
        return HealthFinding(
            failure.isOutage ? .error : .warning, check, problem, evidence: period + failure.cause,
            remedies: Remedy.forSustained(failure, on: id)
        ).about(broker: isPartition ? nil : id, partitions: isPartition ? rejected : [])
    }

    fileprivate var hangingTransactionFindings: [HealthFinding] {
        guard let first = hangingTransactions.first else { return [] }
        let names = hangingTransactions.map(\.partition)
        return [
            HealthFinding(
                .error, .hangingTransaction,
                "\(counted(names.count, "partition", "has", "have")) a transaction that has outlasted "
                    + "transaction.max.timeout.ms, so read_committed consumers and compaction cannot continue.",
                evidence:
                    "\(abbreviatedList(names)); \(first.partition) has been readable only up to offset "
                    + "\(first.startOffset.rawValue) for \(first.duration.rounded)",
                remedies: [
                    .findHangingTransaction(in: first.partition.topic),
                    .abortHangingTransaction(in: first.partition, from: first.startOffset.rawValue),
                ]
            ).about(partitions: names)
        ]
    }
}

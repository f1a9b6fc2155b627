internal import Model

/// The checks of the failures that clients experience. These checks do not depend on the cause of a failure, so they
/// also detect the faults that no other check covers.
extension ClusterObservations {
    var clientFindings: [HealthFinding] {
        observedNodes.flatMap {
            $0.failingRequestFindings + $0.failingServiceFindings + $0.hangingTransactionFindings
        }
    }
}

extension NodeObservations {
    /// How long requests or connections must fail before they are reported. A failover or a repair takes less time.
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

    /// Reports a node that keeps rejecting connections, clients that keep finding no coordinator, and clients that a
    /// quota blocks.
    fileprivate var failingServiceFindings: [HealthFinding] {
        failingServices.filter { $0.duration >= Self.failureNotice }.map { failing in
            let evidence = "for \(failing.duration.rounded): \(failing.cause)"
            switch failing.kind {
            case .coordinator:
                return HealthFinding(
                    .error, .coordinatorFailing,
                    "Groups or transactions keep failing on broker \(id.rawValue), because a coordinator is "
                        + "unavailable or cannot write.",
                    evidence: evidence, remedies: failing.kind.remedies)
            case .quota:
                // The finding is only a warning, because the quota protects the other clients as intended.
                return HealthFinding(
                    .warning, .clientThrottled,
                    "A quota blocks a client of broker \(id.rawValue) for so long that its requests time out.",
                    evidence: evidence, remedies: failing.kind.remedies
                ).about(broker: id)
            case .addressLimit:
                // The finding is only a warning, because the limit protects the other hosts as intended.
                return HealthFinding(
                    .warning, .connectionsRejected,
                    "Node \(id.rawValue) keeps rejecting the connections of a host that has reached its limit.",
                    evidence: evidence, remedies: failing.kind.remedies
                ).about(broker: id)
            case .connectionLimit, .fileDescriptors, .memoryLimit:
                return HealthFinding(
                    .error, .connectionsRejected,
                    "Node \(id.rawValue) keeps rejecting connections.", evidence: evidence,
                    remedies: failing.kind.remedies
                ).about(broker: id)
            }
        }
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

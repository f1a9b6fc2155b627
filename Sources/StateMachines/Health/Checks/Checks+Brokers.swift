package import Model
internal import TextFormats

/// The checks of the brokers' processes, connections and certificates.
extension ClusterHealthData {
    /// Reports certificates that have expired, will expire soon or are not valid yet.
    ///
    /// Normally, each node reports its own certificates. A controller cannot do so if its invalid certificate prevents
    /// brokers from connecting. The check detects that case from the error message of the failed connection.
    var certificateFindings: [HealthFinding] {
        let nodes = observedNodes
        return nodes.flatMap { $0.certificateFindings(at: verificationTime(for: $0, among: nodes)) }
            + failedControllers.filter { Self.reportsInvalidCertificate($0.reason) }.map {
                id, reason in
                HealthFinding(
                    .error, .certificateExpiry,
                    "The certificate of controller \(id.rawValue) has expired or is not valid yet, so new TLS "
                        + "connections fail.",
                    evidence: reason,
                    remedies: [.renewCertificate(ofNode: id), .restartWithRenewedCertificate]
                ).about(broker: id)
            }
    }

    /// Returns the time against which the peers and clients of `node` verify its certificates.
    ///
    /// That time is the median of the other nodes' clocks and this machine's clock, which stands for the clients. The
    /// node's own clock breaks a tie, and its more recent reading is the result if that clock agrees with the median.
    private func verificationTime(for node: NodeHealthData, among nodes: [NodeHealthData])
        -> Timestamp
    {
        let peers = nodes.filter { $0.id != node.id && $0.hasClockReading }
        let times = (peers.map(\.now) + [now]).sorted()
        let median = min(max(node.now, times[(times.count - 1) / 2]), times[times.count / 2])
        return Self.clocksAgree(node.now, median) ? node.now : median
    }

    /// Returns true if the reason for a failed connection contains OpenSSL's message for a server certificate that
    /// has expired or is not valid yet.
    static func reportsInvalidCertificate(_ reason: String) -> Bool {
        ["certificate has expired", "certificate is not yet valid"].contains { reason.contains($0) }
    }

    // MARK: Remedies for absent brokers

    enum ProcessState: CaseIterable {
        case stopped, unknown, frozen, running
    }

    func processState(of id: BrokerID) -> ProcessState {
        switch broker(id)?.reachability ?? .notProbed {
        case .reachable, .advertisedAddressUnreachable: return .running
        case .unresponsive: return .frozen
        case .notProbed, .otherCluster, .otherNode: return .unknown
        case .down:
            // The broker accepts no connections. If it has recently fetched metadata, it may be starting rather than
            // stopped: a starting broker fetches the metadata first, and accepts connections only later.
            let age = quorum.described?.timeSinceFetch(ofNode: id)
            return age.map { $0 <= QuorumHealthData.fetchTimeout } == true ? .unknown : .stopped
        }
    }

    /// Returns the remedies that bring the brokers `ids` back into service. No remedy advises starting a broker that is
    /// already running.
    func remedies(toRestore ids: some Sequence<BrokerID>) -> [Remedy] {
        let byState = Dictionary(grouping: ids) { processState(of: $0) }
        return ProcessState.allCases.compactMap { state in
            guard let ids = byState[state] else { return nil }
            return switch state {
            case .stopped: .startBrokers(ids)
            case .unknown: .startBrokersUnlessRunning(ids)
            case .frozen: .restartFrozenBrokers(ids)
            case .running: .examineRunningNodes(ids)
            }
        }
    }

    /// Returns true if the broker is not running and has stopped without a controlled shutdown. Only the nodes' health
    /// data distinguishes a failure from a planned restart, so the result is false without that data.
    func mayBeLost(_ id: BrokerID) -> Bool {
        processState(of: id) != .running && !observedNodes.isEmpty && !shutDownBrokers.contains(id)
    }

    /// Returns the remedies for replacing a broker that is permanently lost. Returns an empty list in these cases:
    ///
    /// - Nothing indicates that the broker is lost, or the broker fetches the metadata because it is starting.
    /// - The metadata quorum is lost.
    /// - One of the broker's partitions has no leader on another broker, so a replacement could not copy the records.
    func remedies(toReplace id: BrokerID) -> [Remedy] {
        let hosted = partitions.filter { $0.replicas.contains(id) }
        let fetchAge = quorum.described?.timeSinceFetch(ofNode: id)
        let isStarting = fetchAge.map { $0 <= QuorumHealthData.fetchTimeout } == true
        guard mayBeLost(id), !isStarting, !quorum.isLost,
            hosted.allSatisfy({ ![id, .none].contains($0.leader) })
        else { return [] }
        // Suggest decommissioning the broker only if each of its replicas can move to another broker in the same rack.
        // The balancer rejects a decommission that would leave a partition with fewer replicas or in fewer racks.
        let others = brokers.filter { $0.id != id && !$0.isFenced }
        let rack = broker(id)?.rack
        let hasSubstitutes = hosted.allSatisfy { partition in
            others.contains {
                !partition.replicas.contains($0.id) && (rack == nil || $0.rack == rack)
            }
        }
        let isOnlyAbsentBroker = brokers.allSatisfy { $0.id == id || !$0.isFenced }
        // Check that the number of remaining brokers is at least `default.replication.factor`. With fewer brokers,
        // clients could no longer create topics with the default replication factor.
        let keepsDefault = others.allSatisfy {
            $0.replicaSettings["default.replication.factor"] ?? 0 <= others.count
        }
        let isAccepted = hasAllTopics && hasSubstitutes && isOnlyAbsentBroker && keepsDefault
        return (isAccepted ? [.decommission(id)] : []) + [.replaceBrokers([id])]
    }

    // MARK: Listeners

    /// Reports brokers that are fenced or that do not respond at their advertised address.
    var listenerFindings: [HealthFinding] {
        brokers.compactMap { broker in
            (broker.isFenced ? fencedFinding(broker) : reachabilityFinding(broker))?.about(
                broker: broker.id)
        }
    }

    private func fencedFinding(_ broker: BrokerHealthData) -> HealthFinding {
        let isRunning = broker.reachability == .reachable
        let cause =
            if isRunning {
                broker.problem ?? "the broker responds, but the controller does not let it serve"
            } else if quorum.isLost {
                "the broker was fenced before the quorum lost its leader"
            } else {
                "the controller receives no heartbeats from the broker"
            }
        let state =
            isRunning
            ? ", although it is running." : ": it is down, frozen, disconnected or still starting."
        return HealthFinding(
            .warning, .fencedBroker, "Broker \(broker.id.rawValue) is fenced" + state,
            evidence: "\(cause) (\(broker.address))",
            remedies: remedies(toRestore: [broker.id]) + remedies(toReplace: broker.id))
    }

    private func reachabilityFinding(_ broker: BrokerHealthData) -> HealthFinding? {
        let (id, address) = (broker.id.rawValue, broker.address)
        var addressSeverity: HealthFinding.Severity {
            hasFailedOver(from: broker.id) ? .warning : .error
        }
        switch broker.reachability {
        case .reachable, .notProbed:
            // Check whether the broker itself has reported that its advertised address is unreachable. This report is
            // needed when the health checks run inside a node, for example for its metrics or its built-in console. In
            // that case, the health checks never connect to the advertised address, so they would miss the failure.
            guard case .observed(let node)? = nodes[broker.id],
                let reason = node.advertisedAddressFailure
            else { return nil }
            return HealthFinding(
                addressSeverity, .advertisedListener,
                "Broker \(id) is running, but its advertised address is unreachable, and no client has used it.",
                evidence: "\(address): \(reason)",
                remedies: [.advertiseReachableAddress(of: broker.id), .connectThroughPublishedPort])
        case .down(let reason):
            return HealthFinding(
                .error, .brokerDown, "Broker \(id) is down or unreachable.",
                evidence: "\(address): \(reason)", remedies: remedies(toRestore: [broker.id]))
        case .advertisedAddressUnreachable(let reason):
            return HealthFinding(
                addressSeverity, .advertisedListener,
                "Broker \(id) is running, but its advertised address is unreachable from here.",
                evidence: "\(address): \(reason)",
                remedies: [.advertiseReachableAddress(of: broker.id)])
        case .unresponsive(let reason): return timeoutFinding(broker, "\(address): \(reason)")
        case .otherCluster(let other):
            return HealthFinding(
                .error, .advertisedListener,
                "The address that broker \(id) advertises leads to another cluster.",
                evidence: "\(address) belongs to cluster \(other), broker \(id) to \(clusterID)",
                remedies: [.advertiseOwnAddress(of: broker.id)])
        case .otherNode:
            return HealthFinding(
                .error, .advertisedListener,
                "The address that broker \(id) advertises leads to another broker.",
                evidence: "the server at \(address) is not broker \(id)",
                remedies: [.advertiseOwnAddress(of: broker.id)])
        }
    }

    private func timeoutFinding(_ broker: BrokerHealthData, _ reason: String) -> HealthFinding {
        let id = broker.id
        guard unresponsiveBrokers.contains(id) else {
            return HealthFinding(
                unverified: .silentBroker,
                "Broker \(id.rawValue) has not responded in time, so it was not examined.",
                reason: reason,
                remedies: [.repeatWithLongerTimeout, .checkSilentBroker(id)])
        }
        return HealthFinding(
            .error, .silentBroker,
            "Broker \(id.rawValue) does not respond, and has stopped fetching the metadata from the controller.",
            evidence: reason, remedies: remedies(toRestore: [id]))
    }

    // MARK: The brokers' own problems

    /// Returns the reason why an unfenced broker cannot serve clients, or nil if there is no known reason.
    ///
    /// One possible reason is stale metadata. This method ignores stale metadata if the controller quorum is lost or
    /// the broker is isolated, because other health checks already report these two problems.
    package func reportedProblem(of id: BrokerID) -> String? {
        guard let broker = broker(id), !broker.isFenced else { return nil }
        if let problem = broker.problem { return problem }
        guard let age = broker.staleMetadataAge, !quorum.isLost, !broker.isIsolated else {
            return nil
        }
        return "it has not confirmed its metadata with a controller for \(age.tenthsOfSeconds) s"
    }

    /// The findings for three kinds of broker problem:
    ///
    /// - A broker cannot reach the active controller.
    /// - A broker cannot serve requests.
    /// - Two processes use the same broker ID.
    var brokerProblemFindings: [HealthFinding] {
        brokers.flatMap { broker in
            let id = broker.id.rawValue
            var findings: [HealthFinding] = []
            if broker.isIsolated {
                findings.append(
                    HealthFinding(
                        .error, .isolatedBroker,
                        "Broker \(id) cannot reach the active controller: its metadata may be stale.",
                        evidence: "requests to the controller fail through this broker",
                        remedies: [.connectToControllers(broker.id)]))
            }
            if let problem = reportedProblem(of: broker.id) {
                findings.append(
                    HealthFinding(
                        hasFailedOver(from: broker.id) ? .warning : .error, .brokerNotReady,
                        "Broker \(id) reports that it cannot serve requests.", evidence: problem,
                        remedies: [.readLog(of: broker.id)]))
            }
            if let duplicate = broker.duplicateAddress {
                findings.append(
                    HealthFinding(
                        .error, .duplicateBrokerID, "Two processes use broker ID \(id).",
                        evidence:
                            "broker \(id) is registered at \(broker.address), and the controller rejects a second "
                            + "process at \(duplicate)", remedies: [.stopDuplicate]))
            }
            return findings.map { $0.about(broker: broker.id) }
        }
    }

    /// Reports stalled disks and event loops on the nodes that are not in `brokers`. (`brokerProblemFindings` covers
    /// the nodes in `brokers`.)
    ///
    /// Such a node is usually a dedicated controller. It can also be the broker that runs these health checks, because
    /// a stall can prevent that broker from reading the broker list from its metadata.
    var stallFindings: [HealthFinding] {
        observedNodes.compactMap { node in
            guard let stall = node.stall, broker(node.id) == nil else { return nil }
            // A stalled controller causes only a warning. It affects clients only if the quorum loses its majority, and
            // a separate finding reports that loss.
            let role = node.isBroker ? "Broker" : "Controller"
            return HealthFinding(
                node.isBroker ? .error : .warning,
                node.isBroker ? .brokerNotReady : .controllerNotReady,
                "\(role) \(node.id.rawValue) reports that it cannot serve requests.",
                evidence: stall,
                remedies: [.readLog(of: node.id)]
            ).about(broker: node.id)
        }
    }

    // MARK: Clocks

    /// The largest clock skew that is not reported.
    private static let skewMax = Duration.seconds(5)
    /// The largest difference between the clocks of two nodes that is not reported. The limit is far longer than an
    /// inspection, because the nodes read their clocks at different times.
    private static let nodeSkewMax = Duration.minutes(10)
    /// How far in the future a record timestamp may be before it is reported.
    private static let futureTimestampMax = Duration.minutes(1)

    /// Returns true if the difference between two clock readings is too small to report.
    static func clocksAgree(_ first: Timestamp, _ second: Timestamp) -> Bool {
        max(first, second) - min(first, second) <= nodeSkewMax
    }

    /// Reports two nodes whose clocks differ so much that one of the nodes can reject records, tokens or certificates
    /// that the other node accepts.
    var nodeClockFindings: [HealthFinding] {
        let nodes = observedNodes.filter(\.hasClockReading)
        guard let slow = nodes.min(by: { $0.now < $1.now }),
            let fast = nodes.max(by: { $0.now < $1.now }), !Self.clocksAgree(slow.now, fast.now)
        else { return [] }
        return [
            HealthFinding(
                .warning, .clockSkew,
                "The clocks of nodes \(brokerIDList([slow.id, fast.id])) differ, so a failover can change which "
                    + "timestamps, tokens and certificates are accepted.",
                evidence:
                    "node \(fast.id.rawValue) is \((fast.now - slow.now).rounded) ahead of node \(slow.id.rawValue)",
                remedies: [.synchronizeClocks])
        ]
    }

    /// Reports the clocks that differ from the clock of the machine that runs the health checks. These findings have
    /// only the severity `note`, because the error may be in the clock of that machine.
    var clockFindings: [HealthFinding] {
        var findings: [HealthFinding] = []
        if let quorum = quorum.described, let time = quorum.leaderTime,
            time - now > Self.skewMax || now - time > Self.skewMax
        {
            findings.append(
                HealthFinding(
                    .note, .clockSkew,
                    "The clocks of controller \(quorum.leader.rawValue) and this machine differ.",
                    evidence: "controller time \(time.rawValue), local time \(now.rawValue): "
                        + "\((time - now).inMilliseconds) ms", remedies: [.synchronizeClocks]))
        }
        let ahead = maxTimestamps.filter { $0.time > now + Self.futureTimestampMax }
        if let worst = ahead.max(by: { $0.time < $1.time }) {
            findings.append(
                HealthFinding(
                    .note, .clockSkew,
                    "\(counted(ahead.count, "partition", "has", "have")) records with future timestamps: "
                        + "time-based retention will keep them too long.",
                    evidence:
                        "\(worst.partition) has a timestamp \((worst.time - now).rounded) ahead of this machine",
                    remedies: [.correctProducerClock]
                ).about(partitions: ahead.map(\.partition)))
        }
        return findings
    }
}

extension NodeHealthData {
    /// True if `now` is a reading of the node's own clock. Apache Kafka's brokers report no time.
    fileprivate var hasClockReading: Bool { !isKafka && now >= Timestamp(0) }

    /// Reports the certificates that are not valid yet, that have expired or that expire soon at the time `now`.
    package func certificateFindings(at now: Timestamp) -> [HealthFinding] {
        prematureCertificateFindings(at: now) + expiryFindings(at: now)
    }

    private func prematureCertificateFindings(at now: Timestamp) -> [HealthFinding] {
        certificates.compactMap { certificate -> HealthFinding? in
            guard let start = certificate.validFrom, start > now else { return nil }
            return HealthFinding(
                .error, .certificateExpiry,
                "The certificate of listener \(certificate.listener) on node \(id.rawValue) is not valid yet, so new "
                    + "TLS connections fail.",
                evidence:
                    "the certificate, or a certificate that has signed it, is valid from \(start.iso8601), and the "
                    + "current time is \(now.iso8601)",
                remedies: [.correctClock(of: id), .renewCertificate(ofNode: id)]
            ).about(broker: id)
        }
    }

    private func expiryFindings(at now: Timestamp) -> [HealthFinding] {
        certificates.filter { $0.expiresAt - now <= $0.notice }.map { certificate in
            let (listener, expiry) = (certificate.listener, certificate.expiresAt)
            let isExpired = expiry <= now
            let consequence =
                isExpired
                ? "has expired, so new TLS connections fail."
                : "expires in \((expiry - now).rounded)."
            return HealthFinding(
                isExpired ? .error : .warning, .certificateExpiry,
                "The certificate of listener \(listener) on node \(id.rawValue) \(consequence)",
                evidence:
                    "the certificate, or a certificate that has signed it, is valid until \(expiry.iso8601)",
                remedies: [.renewCertificate(ofNode: id), .renewCertificateAuthority]
                    + (isExpired ? [.restartWithRenewedCertificate] : [])
            ).about(broker: id).due(at: expiry)
        }
    }
}

extension NodeHealthData.Certificate {
    private static let warningPeriodMax = Duration.hours(24 * 14)
    /// The expiry warning for a short-lived certificate starts only in the last eighth of the certificate's validity
    /// period. The tools that issue such certificates normally renew them before the last eighth begins.
    private static let warningPeriodDivisor = 8

    /// The length of the warning period. A health check starts to warn this long before the certificate expires.
    fileprivate var notice: Duration {
        lifetime.map { min(Self.warningPeriodMax, $0 / Self.warningPeriodDivisor) }
            ?? Self.warningPeriodMax
    }
}

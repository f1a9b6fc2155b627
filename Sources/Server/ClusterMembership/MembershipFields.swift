package import Controller
package import Model
package import WireMessages

// The conversions between the controller's types and the extension fields of BrokerRegistration and BrokerHeartbeat
// (docs/design/replication.md and decision 0138). A list that exceeds its limit counts as empty, which is safe for each
// of these lists.

extension BrokerRegistrationRequest.Registrant {
    /// - Parameter previousEpoch: The broker epoch in the log directories. The standard field holds this epoch only
    ///   after a clean shutdown, because an Apache Kafka controller trusts the logs of a broker that reports it.
    init(_ process: BrokerProcess, previousEpoch: BrokerEpoch) {
        self.init(
            processID: process.id, previousEpoch: previousEpoch.rawValue,
            followsCleanShutdown: process.followsCleanShutdown, isDuplicate: process.isDuplicate,
            isRelocated: process.isRelocated)
    }

    package var process: BrokerProcess {
        BrokerProcess(
            id: processID, followsCleanShutdown: followsCleanShutdown, isDuplicate: isDuplicate,
            isRelocated: isRelocated)
    }
}

extension BrokerHeartbeatRequest {
    package var replicaLogEnds: [ReplicaLogEnd] {
        get {
            let ends = list(logEnds, atMost: LogEndRequest.countMax)
            guard ends.allSatisfy({ $0.epochEnds.count <= ReplicaLogEnd.epochsMax }) else {
                return []
            }
            return ends.map { end in
                let key = PartitionKey(TopicID(end.topicID), end.partition)
                return ReplicaLogEnd(
                    request: LogEndRequest(key: key, leaderEpoch: LeaderEpoch(end.leaderEpoch)),
                    startOffset: Offset(end.startOffset), endOffset: Offset(end.endOffset),
                    highWatermark: Offset(end.highWatermark),
                    epochEnds: end.epochEnds.map {
                        OffsetAndEpoch(offset: Offset($0.endOffset), epoch: LeaderEpoch($0.epoch))
                    })
            }
        }
        set {
            logEnds = field(
                newValue.map { end in
                    LogEnd(
                        topicID: end.request.key.topicID.uuid, partition: end.request.key.partition,
                        leaderEpoch: end.request.leaderEpoch.rawValue,
                        startOffset: end.startOffset.rawValue, endOffset: end.endOffset.rawValue,
                        highWatermark: end.highWatermark.rawValue,
                        epochEnds: end.epochEnds.map {
                            EpochEnd(epoch: $0.epoch.rawValue, endOffset: $0.offset.rawValue)
                        })
                })
        }
    }

    package var echoedProcesses: [UUID] {
        get { list(echoedProcessIDs, atMost: RejectedProcess.countMax) }
        set { echoedProcessIDs = field(newValue) }
    }

    /// The results of the broker's attempts to connect to other brokers. Entries with an unknown result are skipped,
    /// and so are the entries beyond the number of peers that a broker probes.
    package var peerReachability: [BrokerID: PeerReachability] {
        get {
            var results: [BrokerID: PeerReachability] = [:]
            for peer in (peers ?? []).prefix(PeerProbeSchedule.peersMax) {
                results[BrokerID(peer.brokerID)] = PeerReachability(rawValue: peer.reachabilityCode)
            }
            return results
        }
        set {
            peers = newValue.sorted { $0.key < $1.key }.map {
                Peer(brokerID: $0.key.rawValue, reachabilityCode: $0.value.rawValue)
            }
        }
    }
}

extension BrokerHeartbeatResponse {
    package var logEndRequests: [LogEndRequest] {
        get {
            list(logEndQueries, atMost: LogEndRequest.countMax).map {
                LogEndRequest(
                    key: PartitionKey(TopicID($0.topicID), $0.partition),
                    leaderEpoch: LeaderEpoch($0.leaderEpoch))
            }
        }
        set {
            logEndQueries = field(
                newValue.map {
                    LogEndQuery(
                        topicID: $0.key.topicID.uuid, partition: $0.key.partition,
                        leaderEpoch: $0.leaderEpoch.rawValue)
                })
        }
    }

    package var rejections: [RejectedProcess] {
        get {
            list(rejectedProcesses, atMost: RejectedProcess.countMax).map {
                RejectedProcess(
                    broker: BrokerID($0.brokerID), processID: $0.processID, address: $0.address,
                    isDuplicate: $0.isDuplicate)
            }
        }
        set {
            rejectedProcesses = field(
                newValue.map {
                    // The rejected process has chosen its address, which must not make the response unencodable.
                    Rejection(
                        brokerID: $0.broker.rawValue, processID: $0.processID,
                        isDuplicate: $0.isDuplicate, address: $0.address.truncated(toBytes: 1_024))
                })
        }
    }
}

/// Returns the elements of an extension field, or no elements if the field is absent or exceeds `limit`.
private func list<Element>(_ field: [Element]?, atMost limit: Int) -> [Element] {
    guard let field, field.count <= limit else { return [] }
    return field
}

/// Returns the value of an extension field that is absent if it has no elements.
private func field<Element>(_ list: [Element]) -> [Element]? { list.isEmpty ? nil : list }

internal import Bytes
internal import ClientRuntime
internal import Configuration
internal import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import QuorumRecovery
internal import TextFormats
internal import ToolKit

/// The result of the checks of `storage recover-quorum`: the snapshot to write, and a description of its consequences.
struct QuorumRecoveryPlan {
    /// The maximum number of partitions that one line of the description names.
    private static let namesMax = 10

    /// A voter of the former quorum.
    struct FormerVoter {
        let id: BrokerID
        let address: ServerAddress?
        var isRunning = false
    }

    let node: NodeConfiguration
    let directories: RecoveryDirectories
    /// The log directory from which the metadata was read.
    let sourcePath: String
    let source: StoredMetadata
    /// The metadata in the node's own directory. It differs from `source` only with `--from`.
    let own: StoredMetadata
    let formerVoters: [FormerVoter]
    let brokerPositions: BrokerMetadataPositions

    /// Returns the voters according to the stored metadata, or else according to `controller.quorum.voters`.
    static func formerVoters(in source: StoredMetadata, of node: NodeConfiguration) -> [FormerVoter]
    {
        guard let voters = source.voters else {
            return node.staticVoters.map {
                FormerVoter(
                    id: $0.id, address: ServerAddress(host: $0.address.host, port: $0.address.port))
            }
        }
        return voters.map { voter in
            FormerVoter(
                id: BrokerID(voter.voterID),
                address: voter.endpoints.first.map { ServerAddress(host: $0.host, port: $0.port) })
        }
    }

    /// The brokers whose replicas are assumed to be lost: the former voters that are not running, and this node if it
    /// has none of the directories that it had registered.
    private var lostBrokers: Set<BrokerID> {
        var lost = Set(formerVoters.filter { !$0.isRunning && $0.id != node.nodeID }.map(\.id))
        if let broker = source.image.broker(node.nodeID), !broker.directories.isEmpty,
            !directories.ids.values.contains(where: broker.hasRegistered)
        {
            lost.insert(node.nodeID)
        }
        return lost
    }

    /// Returns the metadata with which the recovered quorum starts.
    func recoveredMetadata() throws(ToolFailure) -> RecoveredMetadata {
        let terms = [source, own].flatMap { [$0.position.epoch.rawValue, $0.storedTerm.rawValue] }
        let end = OffsetAndEpoch(
            offset: max(source.position.offset, own.position.offset),
            epoch: LeaderEpoch(terms.max() ?? 0))
        do {
            return try RecoveredMetadata(
                from: source.image, end: end, lostBrokers: lostBrokers, survivor: node.nodeID,
                formerVoters: Set(formerVoters.map(\.id)), probedBrokers: brokerPositions.brokers)
        } catch {
            throw .failed(error.description)
        }
    }

    /// Throws if a running broker has newer metadata than the metadata log that was chosen as the source of the quorum
    /// recovery.
    func checkSourceIsNewest() throws(ToolFailure) {
        guard let newest = brokerPositions.newer(than: source.position).first else { return }
        let id = newest.broker.rawValue
        throw .failed(
            "Broker \(id) has newer metadata (epoch \(newest.end.epoch.rawValue), offset "
                + "\(newest.end.offset.rawValue)) than \(sourcePath) (epoch \(source.position.epoch.rawValue), "
                + "offset \(source.position.offset.rawValue)). The older copy may lack topics, reassignments and "
                + "config changes. Nothing was changed. To recover from the newer metadata, stop broker \(id), copy "
                + "meta.properties and \(SnapshotStore.directoryName) from its metadata log directory into a "
                + "directory on this machine, and run this command again with --from DIRECTORY. To give up the newer "
                + "metadata instead, add --allow-older-metadata.")
    }

    /// Encodes the snapshot in which this node, at `endpoint`, is the only voter.
    func snapshot(
        of recovered: RecoveredMetadata, endpoint: Endpoint, now: Timestamp
    ) throws(ToolFailure) -> SharedBytes {
        let key = ReplicaKey(node.nodeID, directories.metadataID)
        do {
            return try SnapshotEncoder(epoch: recovered.snapshotID.epoch, now: now).snapshot(
                voters: [SnapshotEncoder.voter(key, at: endpoint)], records: recovered.records,
                versions: source.image.recordVersions)
        } catch {
            throw .failed(
                "The recovered metadata cannot be encoded: \(error). Nothing was changed.")
        }
    }

    // MARK: Description

    /// The lines that describe the copy of the metadata, so that an operator can compare the copies of several nodes.
    var sourceDescription: [String] {
        let image = source.image
        var partitionCount = 0
        image.forEachPartition { _, _, _ in partitionCount += 1 }
        let voters = formerVoters.map { voter in
            let state =
                voter.id == node.nodeID ? "this node" : voter.isRunning ? "running" : "unreachable"
            return "\(voter.id.rawValue) (\(state))"
        }
        let brokers = brokerPositions.comparison(with: source.position)
        return [
            "Cluster:   \(directories.clusterID)",
            "Metadata:  \(sourcePath)",
            "Position:  epoch \(source.position.epoch.rawValue), offset "
                + "\(source.position.offset.rawValue), last written at \(source.timestamp.iso8601)",
            "Contents:  topics: \(image.topicCount), partitions: \(partitionCount), brokers: "
                + "\(image.allBrokers.count)",
            "Voters:    \(voters.joined(separator: ", "))",
            "Brokers:   \(brokers.isEmpty ? "no other brokers" : brokers.joined(separator: ", "))",
        ]
    }

    /// Returns the lines that describe what the recovery changes and what may be lost.
    func consequences(of recovered: RecoveredMetadata) throws(ToolFailure) -> [String] {
        var lines = [
            "What changes:",
            "  Node \(node.nodeID.rawValue) becomes the only voter. The other controllers become observers.",
            "  Every node replaces its metadata with this copy, and every partition elects a new leader.",
            "  Retention, compaction and the deletion of replicas stop until you confirm the recovery.",
        ]
        let unregistered = lostBrokers.filter { source.image.broker($0) != nil }.sorted()
        if !unregistered.isEmpty {
            let names = unregistered.map { "\($0.rawValue)" }.joined(separator: ", ")
            lines.append(
                "  These brokers count as lost, and leave every ISR until they return: \(names).")
        }
        if source.voters == nil {
            lines.append("  The static quorum becomes a dynamic quorum (kraft.version 1).")
        }
        lines += [
            "What may be lost:",
            "  Metadata changes after \(source.timestamp.iso8601): topics, configs, ACLs, users and ISR changes.",
            "  Records that only the lost nodes have, or that a replica missed after that time.",
            "  Use the newest copy: compare the position with that of --dry-run on the other stopped nodes.",
        ]
        for (broker, _) in brokerPositions.newer(than: source.position) {
            lines.append("  The newer metadata of broker \(broker.rawValue).")
        }
        for (broker, cause) in brokerPositions.unchecked {
            lines.append(
                "  Any newer metadata of broker \(broker.rawValue), which was not checked: \(cause)"
            )
        }
        if let damage = source.damage {
            lines.append("  The rest of the metadata log, because \(damage).")
        }
        if source.tornBytes > 0 {
            lines.append(
                "  An incomplete write of \(source.tornBytes) bytes at the end of the log.")
        }
        if let damage = own.damage, sourcePath != node.metadataDirectory {
            lines.append(
                "  Any newer metadata in this node's own log, which is damaged: \(damage).")
        }
        if own.position > source.position {
            lines.append(
                "  This node's own metadata, which ends at epoch \(own.position.epoch.rawValue), offset "
                    + "\(own.position.offset.rawValue).")
        }
        return lines
            + Self.line(
                "Partitions whose in-sync replicas were all on lost nodes",
                recovered.unavailablePartitions)
            + Self.line("Logs on this node that the metadata does not know", try unknownLogs())
    }

    /// Returns this node's partition logs whose topic ID is missing from the metadata.
    private func unknownLogs() throws(ToolFailure) -> [TopicPartition] {
        var unknown: [TopicPartition] = []
        for directory in directories.locked where directories.ids[directory.path] != nil {
            let logs: [(partition: TopicPartition, path: String)]
            do { logs = try LogDirectory.logs(in: directory.path, on: directory.fileSystem) } catch
            {
                throw .failed(LogDirectory.errorMessage(for: error, at: directory.path))
            }
            for log in logs {
                guard let id = directory.topicID(ofLogAt: log.path) else { continue }
                if source.image.topic(id) == nil { unknown.append(log.partition) }
            }
        }
        return unknown
    }

    private static func line(_ title: String, _ partitions: [TopicPartition]) -> [String] {
        guard !partitions.isEmpty else { return [] }
        let names = partitions.sorted().prefix(namesMax).map(\.description).joined(separator: ", ")
        let more = partitions.count > namesMax ? " and \(partitions.count - namesMax) more" : ""
        return ["  \(title): \(names)\(more)."]
    }
}

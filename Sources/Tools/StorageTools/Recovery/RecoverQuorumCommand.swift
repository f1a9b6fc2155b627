internal import Bytes
internal import ClientRuntime
internal import Configuration
internal import InternalRecords
internal import LogDirectories
internal import LogStorage
internal import Metadata
internal import Model
internal import Platform
internal import Ports
internal import QuorumRecovery
internal import ToolKit

/// The `storage recover-quorum` command, which makes a stopped node the only voter of its cluster after a majority of
/// the controllers was lost (decision 0148). All checks precede the first change.
struct RecoverQuorumCommand {
    /// The flags of the `storage` tool that only this command accepts.
    static let flags = [
        Flag(
            "allow-data-loss",
            "With recover-quorum: accept a metadata log that is corrupt or whose end is missing."),
        Flag(
            "allow-older-metadata",
            "With recover-quorum: continue although a running broker has newer metadata."),
        Flag(
            "bootstrap-server", .value("host:port,..."),
            "With recover-quorum: further brokers to check for newer metadata."),
        Flag(
            "command-config", .value("file"),
            "With recover-quorum: a file of client properties for connecting to the brokers."),
        Flag(
            "from", .value("directory"),
            "With recover-quorum: read the metadata from this log directory of a stopped broker or "
                + "controller, or from a copy of that directory."),
    ].map { $0.restricted(to: "recover-quorum") }

    let node: NodeConfiguration
    let arguments: Arguments
    let host: ToolContext

    func run() async throws(ToolFailure) -> Int32 {
        let plan = try await makePlan()
        // The plan holds the directory locks.
        defer { withExtendedLifetime(plan) {} }
        for line in plan.sourceDescription + [""] { host.output.line(line) }
        guard node.isController else {
            guard arguments.has("dry-run") else { throw .failed(brokerInstructions) }
            host.output.line(brokerInstructions)
            return ExitCode.success
        }
        if !arguments.has("allow-older-metadata") { try plan.checkSourceIsNewest() }
        let recovered = try plan.recoveredMetadata()
        let snapshot = try plan.snapshot(
            of: recovered, endpoint: try ownEndpoint(), now: SystemClock.wall())
        for line in try plan.consequences(of: recovered) + [""] { host.output.line(line) }
        guard !arguments.has("dry-run") else {
            host.output.line("This is a dry run. Nothing was changed.")
            return ExitCode.success
        }
        if !arguments.has("yes") { try host.confirm("recover the quorum") }
        try apply(snapshot, as: recovered.snapshotID, in: plan.directories)
        return ExitCode.success
    }

    // MARK: Checks

    private func makePlan() async throws(ToolFailure) -> QuorumRecoveryPlan {
        var directories = try RecoveryDirectories(
            of: node, expectedClusterID: arguments.value("cluster-id"), on: host.fileSystem)
        let own = try storedMetadata(in: node.metadataDirectory)
        var (sourcePath, source) = (node.metadataDirectory, own)
        if let path = arguments.value("from") {
            try directories.addSource(path)
            (sourcePath, source) = (path, try storedMetadata(in: path))
        }
        if !arguments.has("allow-data-loss") {
            do { try source.checkComplete(in: sourcePath, on: host.fileSystem) } catch {
                throw .failed(error.description)
            }
        }
        guard source.image.level(of: FeatureName.metadataVersion) > 0 else {
            throw .failed(
                "\(sourcePath) contains no cluster metadata. Run this command on a controller that has "
                    + "the metadata, or pass a broker's log directory with --from. Nothing was changed."
            )
        }
        guard source.image.metadataVersion <= .newest else {
            throw .failed(
                "The metadata in \(sourcePath) was written by a newer version. Nothing was changed."
            )
        }
        let voters = try await probe(QuorumRecoveryPlan.formerVoters(in: source, of: node))
        let positions = try await probeBrokers(in: source.image, clusterID: directories.clusterID)
        return QuorumRecoveryPlan(
            node: node, directories: directories, sourcePath: sourcePath, source: source, own: own,
            formerVoters: voters, brokerPositions: positions)
    }

    private func storedMetadata(in path: String) throws(ToolFailure) -> StoredMetadata {
        do { return try StoredMetadata(in: path, on: host.fileSystem) } catch {
            throw .failed(error.description)
        }
    }

    /// Queries each registered broker except this node for the offset and the epoch up to which the broker has applied
    /// the metadata log.
    private func probeBrokers(
        in image: MetadataImage, clusterID: String
    ) async throws(ToolFailure) -> BrokerMetadataPositions {
        var client: ClientConfiguration?
        if arguments.has("bootstrap-server") || arguments.has("command-config") {
            client = try host.clientConfiguration(arguments)
        }
        let probe = BrokerMetadataProbe(
            host: host, node: node, clusterID: clusterID, commandClient: client)
        return try await probe.positions(
            of: image.allBrokers.filter { $0.id != node.nodeID },
            bootstrapServers: arguments.has("bootstrap-server")
                ? client?.bootstrapServers ?? [] : [])
    }

    /// Returns the voters with their state. Throws if a controller has a leader, because the recovery would replace the
    /// newer metadata of a working quorum.
    private func probe(
        _ voters: [QuorumRecoveryPlan.FormerVoter]
    ) async throws(ToolFailure) -> [QuorumRecoveryPlan.FormerVoter] {
        let addresses =
            voters.compactMap(\.address)
            + node.bootstrapServers.map { ServerAddress(host: $0.host, port: $0.port) }
        let states = try await ControllerProbe(host: host, node: node).states(of: addresses)
        for address in addresses {
            if case .unknown(let cause)? = states[address] {
                throw .failed(
                    "The controller at \(address) is running, but this command cannot check whether it has a leader: "
                        + "\(cause). Correct this node's security settings, "
                        + "or stop that controller. Nothing was changed."
                )
            }
            guard case .hasLeader(let leader)? = states[address] else { continue }
            throw .failed(
                "The quorum is working: the controller at \(address) reports node \(leader.rawValue) as "
                    + "the leader. Start this node to let it rejoin. To replace the metadata of that "
                    + "quorum, stop its controllers first. Nothing was changed.")
        }
        return voters.map { voter in
            var voter = voter
            voter.isRunning = voter.address.flatMap { states[$0] } == .running
            return voter
        }
    }

    /// Returns the address at which the other nodes reach this controller.
    private func ownEndpoint() throws(ToolFailure) -> Endpoint {
        guard let advertised = node.advertisedControllerListeners.first else {
            throw .failed("This controller has no listener. See controller.listener.names.")
        }
        guard let voter = node.staticVoters.first(where: { $0.id == node.nodeID }) else {
            return advertised
        }
        return Endpoint(
            listener: advertised.listener, host: voter.address.host, port: voter.address.port)
    }

    private var brokerInstructions: String {
        "Node \(node.nodeID.rawValue) is not a controller, so nothing was changed. To recover the quorum "
            + "from this broker's metadata, format a controller with the same cluster ID, copy "
            + "\(node.metadataDirectory)/meta.properties and \(SnapshotStore.directoryName) into a "
            + "directory on its machine, and run `martlet storage recover-quorum -c CONTROLLER_FILE "
            + "--from DIRECTORY` there. Alternatively, add the controller role and a controller listener "
            + "to this node's configuration and run this command again."
    }

    // MARK: Changes

    private func apply(
        _ snapshot: SharedBytes, as id: OffsetAndEpoch, in directories: RecoveryDirectories
    ) throws(ToolFailure) {
        do {
            let backup = try directories.backUpMetadata(now: SystemClock.wall())
            host.output.line("The previous metadata files are kept in \(backup).")
            try directories.install(snapshot, as: id)
            try directories.removeMarkers()
        } catch {
            throw .failed(
                "The recovery did not complete: \(error). No metadata was lost. Correct the cause and "
                    + "run this command again.")
        }
        host.output.line(
            "The quorum was recovered at epoch \(id.epoch.rawValue), offset \(id.offset.rawValue). Node "
                + "\(node.nodeID.rawValue) is its only voter.")
        host.output.line(
            "Start this node before any other controller, and do not run this command on another node."
        )
        host.output.line(
            "Format each controller that has lost its disk with `martlet storage format --no-initial-controllers` "
                + "and this cluster's ID. Do not format a controller that still has its data.")
        host.output.line(
            "Then start the other controllers and add each with `martlet metadata-quorum add-controller`."
        )
        host.output.line(
            "The brokers delete no records until you run `martlet metadata-quorum confirm-recovery`. Check "
                + "`martlet status` and the topics' configs first.")
    }
}

package import InternalRecords
internal import InvariantChecking
package import Model
internal import SimulatedIO

/// One of the two clusters in a cluster mirror simulation. Each cluster gets its own random faults and replica moves.
/// The simulation's workload and checks are in the source directory `Mirroring`.
package final class SimulatedSite {
    /// The features and faults that the simulator may enable in each of the two simulated clusters. The list omits the
    /// faults that can lose an acknowledged record. It also omits the faults that need the simulator's standard
    /// producers and consumers (`Workload`).
    private static let preset = SwarmSelection.Preset(
        optionalFeatures: [.reassignment, .directoryMoves, .minISROne, .journal],
        optionalFaults: [
            .kill, .controllerKill, .shutdown, .pause, .clockJump, .powerLoss,
            .powerLossDuringWrite, .clusterPowerLoss, .longAbsence, .lastReplicaFailure,
            .rollingOutage, .electionStorm, .linkCut, .isolation, .networkPartition, .slowLinks,
            .halfOpenConnections, .delayedConnection, .diskStall, .slowDisk, .fullDisk, .failedSync,
            .directoryFailure, .descriptorShortage,
        ])
    /// The offset that is added to the node IDs of the second cluster, so that the IDs of the two clusters differ.
    private static let idDistance: Int32 = 10

    package let cluster: SimulatedCluster
    package let admin: SimulatedAdmin
    private let selection: SwarmSelection
    private let injector: FaultInjector
    private let moves: AdminWorkload

    /// Creates one of the two clusters (sites) of a cluster mirror simulation.
    ///
    /// - Parameters:
    ///   - partitions: The partitions whose replicas are moved and receive faults. These partitions must exist before
    ///     the first fault.
    ///   - neighbor: The first site, if this is the second site.
    package init(
        seed: UInt64, partitions: [TopicPartition], isTiered: Bool = false,
        beside neighbor: SimulatedSite? = nil
    ) {
        var preset = Self.preset
        if isTiered { preset.features = [.tiering] }
        selection = SwarmSelection(seed: seed, preset)
        var plan = ClusterSpec(for: selection, seed: seed)
        if neighbor != nil {
            plan.members = plan.members.map {
                .init(id: BrokerID($0.id.rawValue + Self.idDistance), role: $0.role)
            }
        }
        cluster = SimulatedCluster(seed: seed, plan, beside: neighbor?.cluster)
        cluster.beginRun(recordsTimeline: true)
        if isTiered {
            let store = SimulatedObjectStore(time: cluster.time, seed: seed)
            for node in cluster.nodes { node.objectStore = store }
        }
        admin = SimulatedAdmin(on: cluster.makeClient(), timeline: cluster.timeline)
        injector = FaultInjector(
            of: cluster, durablePartitions: partitions, corruptiblePartitions: [],
            faults: Set(selection.faults))
        moves = AdminWorkload(
            on: cluster, tunable: "", guarded: [],
            moving: selection.has(.reassignment) ? partitions : [],
            movingBetweenDirectories: selection.has(.directoryMoves) ? partitions : [])
        moves.changesTopics = false
    }

    /// A description of this simulated cluster: its topology, and its enabled features and faults.
    package var description: String {
        let names = selection.features.map(\.rawValue) + selection.faults.map(\.rawValue)
        return "\(cluster.plan.description) [\(names.joined(separator: " "))]"
    }

    package var brokerHosts: [String] { cluster.brokers.map(\.host) }

    /// The reason why the site is not healthy, or nil if all nodes serve and all replicas are in sync.
    package var unhealthyReason: String? {
        guard cluster.nodes.allSatisfy(\.isServing) else { return "a node does not serve" }
        return cluster.checker.unhealthyReason ?? (moves.isIdle ? nil : "a replica move is pending")
    }

    // MARK: Faults

    /// Performs one random step: either injects a fault into this cluster or heals its faults. The step may also start
    /// to move a replica.
    package func performRandomStep() {
        injector.resume()
        if selection.faults.isEmpty || cluster.isChosen(oneIn: 3) {
            heal()
        } else {
            _ = injector.inject(cluster.pick(selection.faults))
        }
        moves.performRandomOperation()
    }

    /// Heals the faults of all network links and of this cluster's nodes. A broker that was stopped by
    /// `beginLongAbsence` stays down.
    package func heal() { injector.healAllFaults() }

    /// Stops a broker for several seconds. Does nothing if a broker is still down because of an earlier `longAbsence`
    /// fault.
    package func beginLongAbsence() { _ = injector.inject(.longAbsence) }

    /// Cuts the power of all nodes until `endFaults` is called.
    package func fail() {
        for node in cluster.nodes {
            node.losePower()
            node.absentUntil = .distantFuture
        }
    }

    /// Ends all faults, including the long broker outages and the faults that are still scheduled.
    package func endFaults() {
        for node in cluster.nodes { node.clock.set(aheadBy: .zero) }
        injector.end()
    }

    // MARK: Mirrors

    /// Sends a cluster mirror command to any broker, and repeats the command until `accept` returns true for its
    /// result.
    package func execute(
        _ command: ClusterMirrorCommand, until accept: @escaping (ClusterMirrorResult) -> Bool
    ) {
        admin.execute(command, until: accept)
    }
}

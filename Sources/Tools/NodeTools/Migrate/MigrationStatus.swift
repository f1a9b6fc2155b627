internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import TextFormats
internal import ToolKit

/// The result of `martlet safe-to-stop` and `martlet migrate status`. For each node, the result states whether the node
/// can be stopped, and whether it runs Martlet or Apache Kafka.
struct MigrationStatus: Sendable {
    /// Whether nodes can be stopped. The raw value is the tool's exit code.
    enum Verdict: Int32, Sendable {
        case safe = 0
        case notNow = 2
        /// Stopping a node causes downtime in this cluster, however long the operator waits.
        case never = 3

        init(_ obstacles: [StopObstacle]) {
            self =
                obstacles.isEmpty
                ? .safe : obstacles.contains(where: \.isPermanent) ? .never : .notNow
        }
    }

    struct Node: Sendable {
        let id: BrokerID
        let isBroker: Bool
        let isController: Bool
        let isActiveController: Bool
        let implementation: NodeImplementation
        let obstacles: [StopObstacle]

        var roles: [String] { (isBroker ? ["broker"] : []) + (isController ? ["controller"] : []) }
    }

    let clusterID: String
    /// The brokers and voters, sorted by ID.
    let nodes: [Node]
    /// False if the quorum could not be described, in which case `nodes` lacks the dedicated controllers.
    let listsAllNodes: Bool
}

extension MigrationStatus {
    /// Determines for each node whether it can be stopped safely.
    ///
    /// - Parameters:
    ///   - acceptsDowntime: If true, a node counts as safe to stop despite problems that waiting cannot solve, such as
    ///     a partition with too few replicas. Temporary problems still make the node unsafe to stop.
    ///   - lostNodes: The nodes that are permanently gone.
    init(
        _ observation: MigrationObserver.Observation, acceptsDowntime: Bool = false,
        lostNodes: Set<BrokerID> = []
    ) {
        let (snapshot, implementations) = (observation.snapshot, observation.implementations)
        var cluster = snapshot.healthData
        cluster.caughtUpVoters = observation.caughtUpVoters
        let quorum = snapshot.quorum.value
        let brokers = Set(snapshot.cluster.nodes.map(\.id))
        let voters = Set(quorum?.voters.map(\.id) ?? [])
        clusterID = snapshot.cluster.clusterID
        listsAllNodes = quorum != nil
        nodes = brokers.union(voters).sorted().map { id in
            Node(
                id: id, isBroker: brokers.contains(id), isController: voters.contains(id),
                isActiveController: quorum?.leaderID == id,
                implementation: implementations[id] ?? .unknown(reason: "the node did not respond"),
                obstacles: cluster.obstacles(toStopping: id, lostNodes: lostNodes).filter {
                    !(acceptsDowntime && $0.isPermanent)
                })
        }
    }

    /// The nodes that run Kafka 3, unless the cluster has only one node. Martlet cannot join a quorum of Kafka 3.
    var nodesThatPreventRollingReplacement: [Node] {
        nodes.count > 1 ? nodes.filter(\.implementation.isKafka3) : []
    }

    /// Returns the verdict for one node, or the worst verdict of all nodes if `id` is nil.
    func verdict(for id: BrokerID?) -> Verdict {
        let selected = selection(id)
        return selected.isEmpty ? .notNow : Verdict(selected.flatMap(\.obstacles))
    }

    private func selection(_ id: BrokerID?) -> [Node] { nodes.filter { id == nil || $0.id == id } }

    /// Returns one line for each reason not to stop the node `id`, or any node if `id` is nil.
    func reasons(for id: BrokerID?) -> [String] {
        if let id, selection(id).isEmpty {
            return [
                "Node \(id.rawValue): It is not a broker, and the controller quorum could not be read."
            ]
        }
        return selection(id).flatMap { node in
            node.obstacles.map { "Node \(node.id.rawValue): \($0.reason)" }
        }
    }

    /// Returns the table of all nodes, followed by the reasons and the verdict for `id`.
    func lines(for id: BrokerID?) -> [String] {
        let rows = nodes.map { node in
            [
                "\(node.id.rawValue)",
                node.roles.joined(separator: ",") + (node.isActiveController ? " (active)" : ""),
                node.implementation.title, node.obstacles.isEmpty ? "yes" : "no",
            ]
        }
        var lines =
            TextFormatting.aligned([["NODE", "ROLES", "RUNS", "SAFE-TO-STOP"]] + rows) + [""]
        for node in nodes {
            guard case .unknown(let reason) = node.implementation else { continue }
            lines.append("The implementation of node \(node.id.rawValue) is unknown: \(reason).")
        }
        let migrated = nodes.count { $0.implementation == .martlet }
        let bound = nodes.contains { $0.implementation.name == "unknown" } ? "at least " : ""
        lines.append("Martlet runs on \(bound)\(migrated) of \(nodes.count) nodes.")
        if !nodesThatPreventRollingReplacement.isEmpty {
            lines.append(
                "Do not replace one node at a time, because Martlet cannot join a quorum of Kafka 3. "
                    + "To migrate, \(Remedy.forKafka3Cluster.text).")
        }
        return lines + conclusion(for: id)
    }

    /// Returns the output lines that list the reasons against stopping the node `id`. The last line states whether the
    /// node is safe to stop. If `id` is nil, the lines cover all nodes.
    func conclusion(for id: BrokerID?) -> [String] {
        let subject = id.map { "node \($0.rawValue)" }
        let sentence =
            switch verdict(for: id) {
            case .safe: "It is safe to stop \(subject ?? "any one node") now."
            case .notNow: "It is not safe to stop \(subject ?? "some nodes") now."
            case .never:
                "Stopping \(subject ?? "some nodes") causes downtime. Add replicas or controllers, "
                    + "or pass --accept-downtime."
            }
        return reasons(for: id) + [sentence]
    }

    func json(for id: BrokerID?, namesImplementations: Bool) -> JSONValue {
        let described = nodes.map { node in
            namesImplementations
                ? Self.json(node).merging(["implementation": node.implementation.name])
                : Self.json(node)
        }
        return [
            "clusterId": clusterID, "isSafeToStop": verdict(for: id) == .safe, "nodes": described,
        ]
    }

    private static func json(_ node: Node) -> JSONValue {
        let obstacles: [JSONValue] = node.obstacles.map {
            ["check": $0.check, "reason": $0.reason, "isPermanent": $0.isPermanent]
        }
        return [
            "id": node.id.rawValue, "roles": node.roles,
            "isActiveController": node.isActiveController,
            "isSafeToStop": node.obstacles.isEmpty,
            "obstacles": obstacles,
        ]
    }
}

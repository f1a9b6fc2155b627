internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import ToolKit

/// The state machine that turns successive probe results into the events that `martlet up` prints. It performs
/// no I/O.
struct ClusterChangeTracker: Sendable {
    private struct Leadership {
        let leader: BrokerID
        let epoch: LeaderEpoch
    }

    /// The maximum number of partitions that one output line lists by name. Further partitions are only counted.
    static let partitionsPerLineMax = 8

    /// The active controller; nil if there is none.
    private(set) var controller: BrokerID?
    /// The brokers that are unfenced and respond.
    private(set) var serving: Set<BrokerID> = []
    private var controllerEpoch = Term.zero
    private var fenced: Set<BrokerID> = []
    private var leaders: [PartitionKey: Leadership] = [:]
    private var isKnown = false

    /// Compares a cluster snapshot with the previous one and returns one output line per change. The first snapshot
    /// only sets the baseline.
    mutating func record(_ snapshot: ClusterSnapshot) -> [String] {
        defer { isKnown = true }
        serving = Set(
            snapshot.unfencedBrokers.map(\.id).filter { snapshot.reachability[$0] == .reachable })
        let lines = recordController(snapshot) + recordBrokers(snapshot) + recordLeaders(snapshot)
        return isKnown ? lines : []
    }

    /// Handles a probe to which no node responded, and returns the lines to print.
    mutating func recordOutage() -> [String] {
        serving = []
        defer { controller = nil }
        return controller == nil ? [] : ["no node responds"]
    }

    /// Returns the number of partitions that a broker leads.
    func leaderCount(of broker: BrokerID) -> Int { leaders.values.count { $0.leader == broker } }

    private mutating func recordController(_ snapshot: ClusterSnapshot) -> [String] {
        // A new leader knows no voter's fetch time at first, so only a failed request counts as a lost quorum.
        guard case .success(let quorum) = snapshot.quorum else {
            guard snapshot.isQuorumLost, controller != nil else { return [] }
            controller = nil
            return [
                "quorum lost: no controller is active, so partition leaders cannot change until "
                    + "a majority of the nodes runs"
            ]
        }
        // A node can restart and be elected again between two rounds, which changes only the epoch.
        guard quorum.leaderID != controller || quorum.leaderEpoch != controllerEpoch else {
            return []
        }
        (controller, controllerEpoch) = (quorum.leaderID, quorum.leaderEpoch)
        return [
            "controller is now node \(quorum.leaderID.rawValue) (epoch \(quorum.leaderEpoch.rawValue))"
        ]
    }

    private mutating func recordBrokers(_ snapshot: ClusterSnapshot) -> [String] {
        guard controller != nil else { return [] }
        let current = Set(snapshot.cluster.nodes.filter(\.isFenced).map(\.id))
        defer { fenced = current }
        let unfenced = fenced.intersection(snapshot.unfencedBrokers.map(\.id))
        return current.subtracting(fenced).sorted().map { "node \($0.rawValue) is fenced" }
            + unfenced.sorted().map { "node \($0.rawValue) is unfenced and serves clients" }
    }

    private mutating func recordLeaders(_ snapshot: ClusterSnapshot) -> [String] {
        guard snapshot.topicsFailure == nil else { return [] }
        var current: [PartitionKey: Leadership] = [:]
        var changes: [String: (names: [String], internalCount: Int)] = [:]
        for (topic, partition) in snapshot.partitions {
            let key = PartitionKey(topic.description.id, partition.partition)
            let previous = leaders[key]
            // A broker whose metadata is behind must not undo a change that was already printed.
            if let previous, previous.epoch > partition.leaderEpoch {
                current[key] = previous
                continue
            }
            current[key] = Leadership(leader: partition.leader, epoch: partition.leaderEpoch)
            guard previous?.leader != partition.leader else { continue }
            var change = "leader \(Self.name(partition.leader)) (new)"
            if let previous {
                let isPreferred = partition.replicas.first == partition.leader
                change =
                    "leader \(Self.name(previous.leader)) -> \(Self.name(partition.leader))"
                    + (isPreferred ? " (preferred)" : "")
            }
            // The internal topics have many partitions, so those are only counted.
            if topic.description.isInternal {
                changes[change, default: ([], 0)].internalCount += 1
            } else {
                let name = "\(topic.description.name)-\(partition.partition)"
                changes[change, default: ([], 0)].names.append(name)
            }
        }
        leaders = current
        return changes.sorted { $0.key < $1.key }.map { change, partitions in
            "\(change): \(Self.list(partitions.names, internalCount: partitions.internalCount))"
        }
    }

    private static func name(_ leader: BrokerID) -> String {
        leader == .none ? "none" : String(leader.rawValue)
    }

    private static func list(_ names: [String], internalCount: Int) -> String {
        var parts = Array(names.prefix(partitionsPerLineMax))
        if names.count > parts.count { parts.append("\(names.count - parts.count) more") }
        if internalCount > 0 {
            parts.append("\(internalCount) internal partition\(internalCount == 1 ? "" : "s")")
        }
        return parts.joined(separator: ", ")
    }
}

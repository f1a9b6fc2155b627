/// A complete simulation of one seed, from cluster startup to final verification.
protocol SimulationRun: AnyObject {
    var cluster: SimulatedCluster { get }
    /// A one-line summary of the simulation run.
    var summary: String { get }
    /// Runs the simulation until it completes or an invariant is violated.
    func execute()
}

extension SimulationRun {
    var hasPassed: Bool { cluster.checker.violations.isEmpty }

    /// Returns the violations, followed by the last `lines` lines of the timeline.
    func report(lines: Int) -> [String] {
        cluster.checker.violations.map(\.description) + cluster.timeline.last(lines)
    }
}

extension FaultInjectionScenario: SimulationRun {}
extension ConsumerGroupScenario: SimulationRun {}
extension TransactionScenario: SimulationRun {}
extension ShareGroupScenario: SimulationRun {}
extension RestoredDiskScenario: SimulationRun {}
extension SlowClusterScenario: SimulationRun {}
extension WipedVotersScenario: SimulationRun {}
extension BalancerScenario: SimulationRun {}
extension TargetedFaultScenario: SimulationRun {}
extension TieredStorageScenario: SimulationRun {}
extension TargetedTieringScenario: SimulationRun {}

/// The kind of simulation that a seed executes. The raw values are the command-line flags.
public enum SimulationKind: String, Sendable {
    case faults = "--faults"
    case groups = "--groups"
    case transactions = "--transactions"
    case shares = "--shares"
    /// The streams group simulation. It runs only when requested explicitly, and no seed selects it by default.
    case streams = "--streams"
    /// The simulation of restored disks, cloned disks and duplicate broker IDs. It runs only when requested explicitly.
    case restores = "--restores"
    /// The slow cluster simulation, in which all disks or all network links are slow. It runs only when requested
    /// explicitly.
    case slow = "--slow"
    /// The simulation in which a majority of the voters is wiped. It runs only when requested explicitly.
    case wipedVoters = "--wiped"
    /// The self-balancing simulation. It runs only when requested explicitly.
    case balancer = "--balancer"
    /// The simulation of scripted sequences of faults. It runs only when requested explicitly.
    case targeted = "--targeted"
    /// The simulation of tiered storage. It runs only when requested explicitly.
    case tiered = "--tiered"
    /// The simulation of the known faults of tiered storage. It runs only when requested explicitly.
    case tieredTargeted = "--tiered-targeted"

    /// Derives the simulation kind from a seed. Of every eight seeds, one tests consumer groups, one transactions and
    /// one share groups.
    init(of seed: UInt64) {
        switch seed % 16 {
        case 0, 8: self = .groups
        case 4, 12: self = .transactions
        case 10, 14: self = .shares
        default: self = .faults
        }
    }
}

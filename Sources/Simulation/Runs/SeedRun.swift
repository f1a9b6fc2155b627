/// One seed, from its cluster to its judgement.
protocol SeedRun: AnyObject {
    var cluster: SimulatedCluster { get }
    /// One line.
    var summary: String { get }
    /// Plays it to the end, or to the first rule that is broken.
    func play()
}

extension SeedRun {
    var isFaultless: Bool { cluster.checker.violations.isEmpty }

    /// What was broken, and what happened last.
    func report(lines: Int) -> [String] {
        cluster.checker.violations.map(\.description) + cluster.timeline.last(lines)
    }
}

extension FaultRun: SeedRun {}
extension GroupRun: SeedRun {}
extension TransactionRun: SeedRun {}
extension ShareRun: SeedRun {}
extension SlowRun: SeedRun {}

/// What a seed is a history of. The words are those of the command line.
public enum SeedKind: String, Sendable {
    case faults = "--faults"
    case groups = "--groups"
    case transactions = "--transactions"
    case shares = "--shares"
    /// Only where it is asked for.
    case streams = "--streams"
    /// All disks or all links are slow at once. Not part of the default mix.
    case slow = "--slow"

    /// Of eight seeds one is of members of a group, one of transactions, and one of members of a share group.
    init(of seed: UInt64) {
        switch seed % 16 {
        case 0, 8: self = .groups
        case 4, 12: self = .transactions
        case 10, 14: self = .shares
        default: self = .faults
        }
    }
}

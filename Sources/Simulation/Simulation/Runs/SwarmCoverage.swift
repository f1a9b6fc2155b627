internal import LogIntegrity
internal import LogStorage

/// The combinations of a feature and a fault that randomized (swarm) simulations have exercised. A combination counts
/// if the feature has had an observable effect in a run in which the fault was injected. The coverage also records
/// which cases of log recovery have occurred.
public struct SwarmCoverage: Sendable {
    private var features: [Fault: Set<Feature>] = [:]

    private var branches: Set<RecoveryBranch> = []

    public init() {}

    init(features: [Feature], faults: Set<Fault>, branches: Set<RecoveryBranch> = []) {
        self.branches = branches
        for fault in faults { self.features[fault] = Set(features) }
    }

    public var isEmpty: Bool { features.isEmpty }

    /// Merges the coverage of another simulation run into this coverage.
    public mutating func add(_ other: SwarmCoverage) {
        features.merge(other.features) { $0.union($1) }
        branches.formUnion(other.branches)
    }

    /// A two-line summary of what the simulation runs have covered. The first line states how many pairs of a feature
    /// and a fault the runs have tested. The second line lists the branches of log recovery that no run has reached.
    public var summary: String {
        let possible = Fault.allCases.map { Self.possibleFeatures(with: $0).count }.reduce(0, +)
        let missing = Fault.allCases.map { missingFeatures(with: $0).count }.reduce(0, +)
        let unreached = RecoveryBranch.allCases.filter { !branches.contains($0) }.map(\.rawValue)
        return "\(possible - missing) of \(possible) pairs of a feature and a fault were reached\n"
            + "branches of the recovery planner that were not reached: "
            + (unreached.isEmpty ? "none" : unreached.joined(separator: " "))
    }

    /// One line of text for each fault. The line lists the features that the runs have tested together with the fault,
    /// and then the features that no run has tested with the fault.
    public var lines: [String] {
        func names(_ features: [Feature]) -> String {
            features.isEmpty ? "none" : features.map(\.rawValue).joined(separator: " ")
        }
        return Fault.allCases.map { fault in
            let missing = missingFeatures(with: fault)
            let reached = Self.possibleFeatures(with: fault).filter { !missing.contains($0) }
            return "\(fault.rawValue): reached with \(names(reached)); not with \(names(missing))"
        }
    }

    private static func possibleFeatures(with fault: Fault) -> [Feature] {
        Feature.allCases.filter { !fault.conflicts(with: $0) }
    }

    private func missingFeatures(with fault: Fault) -> [Feature] {
        Self.possibleFeatures(with: fault).filter { features[fault]?.contains($0) != true }
    }
}

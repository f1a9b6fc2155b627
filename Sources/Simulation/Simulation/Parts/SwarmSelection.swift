internal import Model

/// The features and faults of one swarm run (Groce et al., "Swarm Testing", ISSTA 2012).
///
/// Each run omits most features and faults, because a fault that is always present hides the states that only its
/// absence can reach. The choice of each item depends only on the seed and the item's name. A new item therefore does
/// not change which other items a seed has, unless the new item conflicts with them.
struct SwarmSelection: Equatable, Sendable {
    /// The features and faults that every seed has, and those among which the seed chooses.
    struct Preset: Sendable {
        var features: [Feature] = []
        var optionalFeatures: [Feature] = []
        var faults: [Fault] = []
        var optionalFaults: [Fault] = []

        static let all = Preset(optionalFeatures: Feature.allCases, optionalFaults: Fault.allCases)
        static let transactions = Preset(
            features: [.transactions], faults: [.kill, .powerLoss, .pause, .isolation, .leaderMove])
        static let restores = Preset(
            optionalFeatures: [.undelete, .directoryMoves],
            faults: [.restoredBroker, .restoredController, .duplicateBroker],
            optionalFaults: [.kill, .clusterPowerLoss])
        static let tiered = Preset(
            features: [.tiering, .reassignment, .directoryMoves, .deleteRecords],
            optionalFeatures: [.undelete],
            faults: [
                .kill, .powerLoss, .powerLossDuringWrite, .pause, .isolation, .leaderMove,
                .lostDerivedFiles, .storeErrors, .storeOutage, .damagedObjects,
            ], optionalFaults: [.uncleanElection])
        static let backup = Preset(
            features: [.backup],
            faults: [.kill, .isolation, .slowDisk, .storeErrors, .backupCrash],
            optionalFaults: [.clusterRestore])
    }

    let features: [Feature]
    let faults: [Fault]

    init(seed: UInt64, _ preset: Preset = .all) {
        let features =
            preset.features
            + preset.optionalFeatures.filter { Self.number($0.rawValue, seed).isMultiple(of: 3) }
        var faults = preset.faults
        let candidates = preset.optionalFaults.map { ($0, Self.number($0.rawValue, seed)) }
        for (fault, number) in candidates.sorted(by: { $0.1 < $1.1 }) {
            guard number.isMultiple(of: Self.rarity(of: fault)),
                fault.prerequisites.isEmpty
                    || fault.prerequisites.contains(where: features.contains),
                !features.contains(where: { fault.conflicts(with: $0) }),
                !faults.contains(where: { fault.conflicts(with: $0) })
            else { continue }
            faults.append(fault)
        }
        self.features = Feature.allCases.filter(features.contains)
        self.faults = Fault.allCases.filter(faults.contains)
    }

    func has(_ feature: Feature) -> Bool { features.contains(feature) }

    func has(_ fault: Fault) -> Bool { faults.contains(fault) }

    /// Returns the number of seeds of which one has the fault.
    private static func rarity(of fault: Fault) -> UInt64 {
        // Most faults of absent replicas need one of these two faults in addition to their features.
        if fault == .longAbsence || fault == .lastReplicaFailure { return 2 }
        if fault == .slowBroker { return 30 }
        // An episode takes several times as long as the other faults.
        let isLong = fault.timing == .episode || fault.timing == .last
        if !fault.prerequisites.isEmpty { return isLong ? 3 : 2 }
        return isLong ? 12 : 5
    }

    private static func number(_ name: String, _ seed: UInt64) -> UInt64 {
        var random = PRNG(seed: name.utf8.reduce(seed) { $0 &* 0x100_0000_01b3 &+ UInt64($1) })
        return random.next()
    }
}

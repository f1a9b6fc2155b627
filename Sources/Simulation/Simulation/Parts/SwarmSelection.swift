internal import Model

/// The features and faults of one simulation run. Each run enables only a small random subset, because some states can
/// be reached only while a certain fault is absent (Groce et al., "Swarm Testing", ISSTA 2012).
///
/// Each feature or fault is chosen by a hash of its name and the seed. So when a developer adds a new feature or fault,
/// existing seeds keep their other choices. The exception is a fault that cannot be combined with the new feature or
/// fault.
struct SwarmSelection: Equatable, Sendable {
    /// The features and faults of one kind of simulation. Every run uses `features` and `faults`. The run's seed also
    /// selects some of `optionalFeatures` and `optionalFaults`.
    struct Preset: Sendable {
        var features: [Feature] = []
        var optionalFeatures: [Feature] = []
        var faults: [Fault] = []
        var optionalFaults: [Fault] = []
        /// Optional faults that are mutually exclusive in this preset: a run uses at most one of them.
        ///
        /// The faults do not really conflict, and the default simulation can combine them. However, removing the
        /// restriction would change the runs of existing seeds, so the regression tests would no longer reproduce their
        /// original failures.
        var alternativeFaults: Set<Fault> = []

        static let all = Preset(optionalFeatures: Feature.allCases, optionalFaults: Fault.allCases)
        static let transactions = Preset(
            features: [.transactions], optionalFeatures: [.journal],
            faults: [.kill, .powerLoss, .pause, .isolation, .leaderMove])
        static let restores = Preset(
            optionalFeatures: [.undelete, .directoryMoves, .journal],
            faults: [.restoredBroker, .restoredController, .duplicateBroker],
            optionalFaults: [.kill, .clusterPowerLoss])
        static let tiered = Preset(
            features: [.tiering, .reassignment, .directoryMoves, .deleteRecords],
            optionalFeatures: [.undelete, .journal],
            faults: [
                .kill, .powerLoss, .powerLossDuringWrite, .pause, .isolation, .leaderMove,
                .lostDerivedFiles, .storeErrors, .storeOutage, .damagedObjects,
            ], optionalFaults: [.uncleanElection, .bucketAttachment, .remoteIndexLoss],
            alternativeFaults: [.uncleanElection, .remoteIndexLoss])
        static let backup = Preset(
            features: [.backup], optionalFeatures: [.journal],
            faults: [.kill, .isolation, .slowDisk, .storeErrors, .backupCrash],
            optionalFaults: [.clusterRestore])
    }

    let features: [Feature]
    let faults: [Fault]

    init(seed: UInt64, _ preset: Preset = .all) {
        let features =
            preset.features
            + preset.optionalFeatures.filter { feature in
                Self.number(feature.rawValue, seed) % 12 < Self.twelfths(of: feature)
            }
        var faults = preset.faults
        let candidates = preset.optionalFaults.map { ($0, Self.number($0.rawValue, seed)) }
        for (fault, number) in candidates.sorted(by: { $0.1 < $1.1 }) {
            guard number.isMultiple(of: Self.rarity(of: fault)),
                fault.prerequisites.isEmpty
                    || fault.prerequisites.contains(where: features.contains),
                !features.contains(where: { fault.conflicts(with: $0) }),
                !faults.contains(where: { fault.conflicts(with: $0) }),
                !faults.contains(where: { preset.alternativeFaults.isSuperset(of: [$0, fault]) })
            else { continue }
            faults.append(fault)
        }
        self.features = Feature.allCases.filter(features.contains)
        self.faults = Fault.allCases.filter(faults.contains)
    }

    func has(_ feature: Feature) -> Bool { features.contains(feature) }

    /// Returns true if `feature` is the only feature that this simulation run has enabled. The feature `.journal` is
    /// ignored.
    func hasOnly(_ feature: Feature) -> Bool { features.filter { $0 != .journal } == [feature] }

    func has(_ fault: Fault) -> Bool { faults.contains(fault) }

    /// Returns true if `fault` is compatible with all features and faults of this run. A scripted fault sequence may
    /// then include that fault.
    func permits(_ fault: Fault) -> Bool {
        !features.contains { fault.conflicts(with: $0) }
            && !faults.contains { fault.conflicts(with: $0) }
    }

    /// Returns the probability that a seed selects the feature, in twelfths.
    private static func twelfths(of feature: Feature) -> UInt64 {
        // Select the journal often, because it is enabled by default. Select a mirror rarely, because simulating its
        // second cluster is expensive. The groups have their own kinds of seed too.
        [
            .journal: 9, .mirrorSource: 2, .mirrorDestination: 3, .consumerGroups: 3,
            .shareGroups: 2,
        ][feature] ?? 4
    }

    /// Returns the inverse of the probability that a seed selects the fault. For example, 5 means one seed in five.
    private static func rarity(of fault: Fault) -> UInt64 {
        // `longAbsence` and `rollingOutage` keep a replica down. Some bugs appear only if that happens while several
        // specific features are enabled. Select each of these two faults for half of the seeds, so that enough seeds
        // test such combinations.
        if fault == .longAbsence || fault == .rollingOutage { return 2 }
        if fault == .uncleanElection || fault == .laggingMetadata { return 3 }
        if fault == .slowBroker { return 30 }
        if fault == .lastingOutage || fault == .journalDamage || fault == .tailLoss { return 8 }
        // Scripted fault sequences are selected less often, because they take several times as long as the other
        // faults.
        let isLong = fault.timing == .episode || fault.timing == .last
        if !fault.prerequisites.isEmpty { return isLong ? 3 : 2 }
        return isLong ? 12 : 5
    }

    private static func number(_ name: String, _ seed: UInt64) -> UInt64 {
        var random = PRNG(seed: name.utf8.reduce(seed) { $0 &* 0x100_0000_01b3 &+ UInt64($1) })
        return random.next()
    }
}

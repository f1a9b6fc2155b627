/// The parameters that fully determine a simulation run.
public struct Play: Equatable, Sendable {
    public let seed: UInt64
    public let kind: SeedKind
    /// The size of the run. It applies only to the kind `faults`.
    public let size: FaultRun.Size

    /// - Parameter kind: The kind of run, or nil to derive it from the seed.
    public init(_ seed: UInt64, _ kind: SeedKind? = nil, _ size: FaultRun.Size = .init()) {
        self.seed = seed
        self.kind = kind ?? SeedKind(of: seed)
        self.size = size
    }

    /// The command-line arguments that reproduce this run.
    public var words: [String] {
        var words = ["\(seed)"]
        if kind != SeedKind(of: seed) { words.append(kind.rawValue) }
        if let count = size.nodeCount { words += ["--nodes", "\(count)"] }
        if size.faultTime != FaultRun.Size().faultTime {
            words += ["--seconds", "\(size.faultTime.components.seconds)"]
        }
        return words
    }

    /// - Parameter records: Whether to record the timeline.
    func run(records: Bool) -> any SeedRun {
        switch kind {
        case .faults: FaultRun(seed: seed, size, records: records)
        case .groups: GroupRun(seed: seed, records: records)
        case .transactions: TransactionRun(seed: seed, records: records)
        case .shares: ShareRun(seed: seed, records: records)
        case .slow: SlowRun(seed: seed, records: records)
        case .streams: GroupRun(seed: seed, .streams, records: records)
        }
    }
}

public import Model
public import Replication

/// The settings with which log recovery preserves the data that it finds corrupt.
public struct SalvagePolicy {
    let store: SetAsideStore
    let highWatermark: Offset
    let repairsSegments: Bool
    /// True if an operator has agreed to lose the records in corrupt batches. If true, log recovery checks the whole
    /// log, and replaces each corrupt batch that it cannot repair with an empty batch.
    public var acceptsLoss = false
    /// Called before recovery removes records from the log, with the `RemovalPolicy`'s decision on whether a copy of
    /// these records is kept.
    public var reportRemoval: (DecidedRemoval) -> Void = { _ in }

    /// - Parameters:
    ///   - store: receives every byte that recovery removes or changes, except for the remains of a torn write.
    ///   - highWatermark: the checkpointed high watermark.
    ///   - repairsSegments: true if recovery keeps the batches that follow a corrupt batch. Otherwise recovery
    ///     truncates the log at the corrupt batch.
    public init(store: SetAsideStore, highWatermark: Offset = .zero, repairsSegments: Bool) {
        self.store = store
        self.highWatermark = highWatermark
        self.repairsSegments = repairsSegments
    }
}

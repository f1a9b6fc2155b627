/// A voter set change, appended to the log as one batch.
public struct RaftVotersRecord: Equatable, Sendable {
    public let voters: VoterSet
    /// The new `kraft.version` level if the change raises it. It is written before the voter set.
    public let kraftVersion: Int16?
}

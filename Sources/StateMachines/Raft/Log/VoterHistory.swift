public import Model

/// The voter sets and `kraft.version` levels in the log, by offset. Kafka's counterpart is `VoterSetHistory`.
///
/// The latest entry takes effect even before it is committed (KIP-853), so truncation restores the previous one.
public struct VoterHistory: Equatable, Sendable {
    public struct Entry<Value: Equatable & Sendable>: Equatable, Sendable {
        /// The offset of the control record, or `.none` if the value comes from the bootstrap snapshot.
        public let offset: Offset
        public let value: Value

        public init(offset: Offset, value: Value) {
            self.offset = offset
            self.value = value
        }
    }

    /// The statically configured voters, which apply until a voter set is written.
    public let configured: VoterSet
    private var sets: [Entry<VoterSet>] = []
    private var versions: [Entry<Int16>] = []

    public init(configured: VoterSet) { self.configured = configured }

    /// The current voter set.
    public var voters: VoterSet { sets.last?.value ?? configured }

    /// The current level of `kraft.version`.
    public var kraftVersion: Int16 { versions.last?.value ?? 0 }

    /// Whether the current voter set exists only in the bootstrap snapshot written by formatting. If so, the first
    /// leader must append it to the log.
    public var isBootstrap: Bool {
        guard let last = sets.last else { return false }
        return last.offset == .none
    }

    /// The previous voter set.
    var previousVoters: VoterSet { sets.dropLast().last?.value ?? configured }

    /// The offset of the current voter set, or `.none` if it was not written to this log.
    public var latestOffset: Offset { sets.last?.offset ?? .none }

    /// Returns the voter set and `kraft.version` to store in a snapshot that ends at `end`.
    public func membership(before end: Offset) -> SnapshotMembership {
        SnapshotMembership(
            voters: sets.last { $0.offset < end }?.value,
            kraftVersion: versions.last { $0.offset < end }?.value)
    }

    public mutating func record(_ voters: VoterSet, at offset: Offset) {
        precondition(
            sets.last.map { $0.offset < offset } ?? true, "voter sets must be added in offset order"
        )
        sets.append(Entry(offset: offset, value: voters))
    }

    public mutating func record(kraftVersion: Int16, at offset: Offset) {
        precondition(
            versions.last.map { $0.offset < offset } ?? true,
            "kraft.version levels must be added in offset order")
        versions.append(Entry(offset: offset, value: kraftVersion))
    }

    /// Replaces the history with the contents of a snapshot that ends at `end`. The bootstrap snapshot (end 0) leaves
    /// the voter set marked as not yet written to the log.
    public mutating func replace(by snapshot: SnapshotMembership, endingAt end: Offset) {
        let offset = end == .zero ? Offset.none : end - 1
        sets = snapshot.voters.map { [Entry(offset: offset, value: $0)] } ?? []
        versions = snapshot.kraftVersion.map { [Entry(offset: offset, value: $0)] } ?? []
    }

    mutating func truncate(to end: Offset) {
        sets.removeAll { $0.offset >= end }
        versions.removeAll { $0.offset >= end }
    }

    /// Drops entries that were superseded below the new log start offset. Truncation can never restore them.
    mutating func removeEntries(below start: Offset) {
        while sets.count > 1, sets[1].offset < start { sets.removeFirst() }
        while versions.count > 1, versions[1].offset < start { versions.removeFirst() }
    }
}

/// The voter set and `kraft.version` level stored in a snapshot.
public struct SnapshotMembership: Equatable, Sendable {
    /// The voter set in the snapshot, or nil while `kraft.version` is 0.
    public let voters: VoterSet?
    public let kraftVersion: Int16?

    public init(voters: VoterSet?, kraftVersion: Int16?) {
        self.voters = voters
        self.kraftVersion = kraftVersion
    }

    /// The membership of a static quorum, whose snapshots store neither a voter set nor a `kraft.version`.
    public static let none = SnapshotMembership(voters: nil, kraftVersion: nil)
}

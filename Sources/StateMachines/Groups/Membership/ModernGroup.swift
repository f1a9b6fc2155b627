internal import InternalRecords
internal import Metadata
internal import Model

/// A consumer, share or streams group. The coordinator computes its assignment, and its state changes only by replay.
/// Kafka's `ModernGroup` has the same role for consumer and share groups.
protocol ModernGroup: Sendable {
    associatedtype Member: Sendable
    /// The records that this group type replays.
    associatedtype Record

    var id: Identifier { get }
    var epoch: Int32 { get }
    var targetEpoch: Int32 { get }
    var members: PersistentMap<Identifier, Member> { get }
    /// Kafka's name for the group state, such as `Empty` or `Stable`.
    var state: String { get }

    mutating func replay(_ record: Record)

    /// Wraps a record of this group type for the `__consumer_offsets` log.
    static func logRecord(_ record: Record) -> GroupRecord
}

extension ModernGroup {
    /// The group's members, sorted by member ID.
    var sortedMembers: [Member] { members.values }
}

/// A table of a coordinator shard's groups of one type: consumer, share or streams.
protocol ModernGroupTable {
    associatedtype Group: ModernGroup

    var groups: [Identifier: Group] { get }
    var census: GroupCensus { get }
}

extension ModernGroupTable {
    var count: Int { groups.count }
    var ids: [Identifier] { groups.keys.sorted() }
    /// The groups that have members and lack a target assignment for their epoch, in no particular order.
    var assigning: [Group] { census.assigning.compactMap { groups[$0] } }

    func has(_ group: Identifier) -> Bool { groups[group] != nil }
    func isEmpty(_ group: Identifier) -> Bool { groups[group]?.members.isEmpty ?? true }
}

internal import Model

/// The client side of a share session with one leader (KIP-932). The leader tracks the session's partitions, so that
/// requests list only changes, and the records acquired in the session.
///
///     new, epoch 0 ──fetch response──► open, epoch 1 ──each further response──► epoch 2 … wraps to 1
///      ▲                                   │
///      └──── failed, rejected, closed ─────┘   (the leader releases all acquired records)
struct ShareSessionHandler: Hashable, Sendable {
    /// The session fields of one ShareFetch request.
    struct Request: Hashable, Sendable {
        let epoch: Int32
        /// The partitions to add to the session, in ascending order.
        let added: [TopicIDPartition]
        /// The partitions to remove from the session, in ascending order.
        let forgotten: [TopicIDPartition]
    }

    /// The epoch value that closes a share session.
    static let lastEpoch: Int32 = -1

    /// The share session epoch. 0 means that the next request is a fetch that opens a session.
    private(set) var epoch: Int32 = 0
    /// The partitions in the session, in ascending order.
    private var known: [TopicIDPartition] = []

    init() {}

    var isOpen: Bool { epoch != 0 }

    /// Builds the next fetch for these partitions and updates the session's partition set.
    mutating func next(_ wanted: [TopicIDPartition]) -> Request {
        let wanted = wanted.sorted()
        defer { known = wanted }
        guard isOpen else { return Request(epoch: 0, added: wanted, forgotten: []) }
        let before = Set(known)
        let after = Set(wanted)
        return Request(
            epoch: epoch, added: wanted.filter { !before.contains($0) },
            forgotten: known.filter { !after.contains($0) })
    }

    /// Advances the share session epoch after a successful response.
    mutating func handleResponse() { epoch = epoch == .max ? 1 : epoch + 1 }
}

/// A partition identified by its topic ID, as in share sessions.
struct TopicIDPartition: Hashable, Comparable, Sendable {
    let topic: TopicID
    let partition: Int32

    static func < (a: Self, b: Self) -> Bool {
        let (first, second) = (a.topic.uuid, b.topic.uuid)
        return (first.high, first.low, a.partition) < (second.high, second.low, b.partition)
    }
}

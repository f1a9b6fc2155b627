public import Model
private import Synchronization

/// The partition leaders that recently closed their replication connection with this broker. Safe to use from any event
/// loop.
///
/// A closed connection usually means that the leader's process has exited and that the controller is about to elect a
/// new leader. An entry expires after `electionTimeout`, because the controller may not agree.
public final class DisconnectedLeaders: Sendable {
    /// How long after the disconnect the broker expects an election. This covers a controller election as well.
    static let electionTimeout = Duration.milliseconds(1_500)

    private let deadlines = Mutex<[BrokerID: Instant]>([:])

    public func disconnected(_ leader: BrokerID, now: Instant) {
        deadlines.withLock { $0[leader] = now + Self.electionTimeout }
    }

    public func reconnected(_ leader: BrokerID) {
        deadlines.withLock { $0[leader] = nil }
    }

    /// Returns the leaders whose entries have not expired.
    public func current(at now: Instant) -> Set<BrokerID> {
        deadlines.withLock { deadlines in
            guard !deadlines.isEmpty else { return [] }
            deadlines = deadlines.filter { now < $0.value }
            return Set(deadlines.keys)
        }
    }
}

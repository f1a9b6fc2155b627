internal import Model

/// The partitions that one fetch request reads, and the session it belongs to. Idle partitions of the session are added
/// if they change while the fetch is parked.
package final class FetchContext {
    /// The session ID, or 0 for a sessionless fetch.
    package let sessionID: Int32
    /// The session's epoch when this fetch began. It stays current until a later request arrives.
    let epoch: Int32
    /// True if the response includes only the partitions that changed.
    let isIncremental: Bool
    /// True if the fetch skipped some of the fetch session's partitions when it started.
    package let isPartial: Bool
    package private(set) var targets: [FetchPartitionParams]
    /// The position in the fetch session of each partition in `targets`. Empty for a sessionless fetch.
    private(set) var positions: [Int]
    /// The fetch operation to notify when an idle partition is added to the fetch. The operation and this context
    /// retain each other until the fetch completes.
    package var operation: FetchOperation?

    /// Creates the state for a sessionless fetch.
    init(_ targets: [FetchPartitionParams]) {
        self.targets = targets.count > 1 ? Self.deduplicated(targets) : targets
        (sessionID, epoch, positions) = (0, 0, [])
        (isIncremental, isPartial) = (false, false)
    }

    init(_ session: FetchSession, _ positions: [Int], isIncremental: Bool) {
        self.positions = positions
        self.isIncremental = isIncremental
        (sessionID, epoch) = (session.id, session.epoch)
        isPartial = positions.count < session.targets.count
        targets = positions.map { session.targets[$0] }
    }

    /// Removes duplicate partitions as Kafka does: the last entry for a partition wins, in the position of the first.
    private static func deduplicated(_ targets: [FetchPartitionParams]) -> [FetchPartitionParams] {
        var positions: [FetchKey: Int] = [:]
        var distinct: [FetchPartitionParams] = []
        for target in targets {
            if let position = positions[target.key] {
                distinct[position] = target
            } else {
                positions[target.key] = distinct.count
                distinct.append(target)
            }
        }
        return distinct
    }

    /// Adds a previously idle partition of the session to this fetch.
    func addTarget(_ target: FetchPartitionParams, at position: Int) {
        guard isPartial else { return }
        targets.append(target)
        positions.append(position)
        operation?.partitionJoined()
    }
}

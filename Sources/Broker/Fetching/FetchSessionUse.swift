internal import Model

/// The partitions one fetch request is about, and the session it belongs to. Those that rest in the session join when
/// they wake while the fetch waits.
final class FetchSessionUse {
    /// 0 if there is none.
    let sessionID: Int32
    /// The session's, while no later request has come.
    let epoch: Int32
    /// Whether only news are answered.
    let isIncremental: Bool
    /// Whether partitions of the session were left out.
    let isPartial: Bool
    private(set) var targets: [FetchTarget]
    /// For each target its position in the session; empty without a session.
    private(set) var positions: [Int]
    /// Hears of partitions that join. It holds this in turn, until it is answered.
    var operation: FetchOperation?

    /// Without a session.
    init(_ targets: [FetchTarget]) {
        self.targets = targets.count > 1 ? Self.withoutRepeats(targets) : targets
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

    /// Keeps one target for each partition, as a session and Kafka do: the last one, in the position of the first.
    private static func withoutRepeats(_ targets: [FetchTarget]) -> [FetchTarget] {
        var positions: [FetchKey: Int] = [:]
        var distinct: [FetchTarget] = []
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

    /// A partition of the session rests no more.
    func woke(_ target: FetchTarget, at position: Int) {
        guard isPartial else { return }
        targets.append(target)
        positions.append(position)
        operation?.targetJoined()
    }
}

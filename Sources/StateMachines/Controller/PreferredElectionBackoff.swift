internal import Model

/// The backoff of the automatic preferred leader election, for a preferred replica that keeps handing its leadership
/// over. Each election restarts that replica's rebuild, so a rebuild that outlasts the check interval would never end.
///
/// The first handover causes no delay. Each further handover doubles the time until the next election.
struct PreferredElectionBackoff: Sendable {
    private static let roundsMax = 256

    /// For each partition, the number of rounds from the last handover to the next election, and the rounds so far.
    private var delays: [PartitionKey: (rounds: Int, elapsed: Int)] = [:]

    /// Records that the partition's preferred replica has handed its leadership over.
    mutating func handedOver(_ key: PartitionKey) {
        delays[key] = (min(delays[key].map { 2 * $0.rounds } ?? 1, Self.roundsMax), 0)
    }

    /// Begins a round of elections, and forgets the partitions for which `isSettled` returns true.
    mutating func beginRound(isSettled: (PartitionKey) -> Bool) {
        delays = delays.filter { !isSettled($0.key) }.mapValues { ($0.rounds, $0.elapsed + 1) }
    }

    func isDelayed(_ key: PartitionKey) -> Bool {
        delays[key].map { $0.elapsed < $0.rounds } ?? false
    }
}

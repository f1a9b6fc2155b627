/// The selection of the idle logs that one round of the check for deleted active segments visits. A visit costs a
/// system call, so a node with many logs spreads its idle logs over several rounds.
struct IdleLogRotation {
    private static let logsPerRound = 6_000
    private static let roundsMax = 6

    private var round = 0
    private var roundCount = 1

    /// - Parameter logCount: The approximate number of logs on the whole node.
    mutating func beginRound(logCount: Int) {
        roundCount = min(max(logCount - 1, 0) / Self.logsPerRound + 1, Self.roundsMax)
        round = (round + 1) % roundCount
    }

    func isDue(logAt index: Int) -> Bool { index % roundCount == round }
}

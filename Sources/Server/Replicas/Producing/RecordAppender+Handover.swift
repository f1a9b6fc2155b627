internal import Model
internal import Ports
internal import ServerCore

/// Lets the followers catch up before a controlled shutdown transfers the leaderships. Otherwise the new leader could
/// lack records that were acknowledged with `acks=1`, and these records would be lost, as in Kafka.
extension RecordAppender {
    /// The maximum time that a controlled shutdown waits for the followers to catch up. During the shutdown, `acks=1`
    /// responses also wait for the followers, with the same time limit.
    static let handoverWaitMax = Duration.milliseconds(500)
    private static let handoverPollInterval = Duration.milliseconds(5)

    /// Delays all later `acks=1` responses until their records are committed. Calls `done` when the records that were
    /// acknowledged earlier are committed too, or after `handoverWaitMax`.
    package func beginHandover(_ done: @escaping () -> Void) {
        isHandingOver = true
        waitUntilCommitted(
            Array(replicaManager.partitions.values),
            until: context.loop.now + Self.handoverWaitMax, done)
    }

    private func waitUntilCommitted(
        _ partitions: [Partition], until deadline: Instant, _ done: @escaping () -> Void
    ) {
        let behind = partitions.filter { $0.uncommittedAckEnd > $0.highWatermark }
        guard !behind.isEmpty, context.loop.now < deadline else { return done() }
        context.loop.scheduleTimer(at: context.loop.now + Self.handoverPollInterval) { [self] in
            waitUntilCommitted(behind, until: deadline, done)
        }
    }
}

internal import Configuration
internal import Metadata
internal import Model

/// The events that drive the `LogComparisonManager`.
extension Controller {
    /// Returns the outcome of the last comparison of logs, or nil if it was returned before.
    public mutating func takeLogComparisonProgress() -> LogComparisonProgress? {
        defer { active?.logComparisons.progress = nil }
        return active?.logComparisons.progress
    }

    /// Makes a comparison due immediately, because a metadata change may have started or completed an election.
    mutating func scheduleLogComparison(now: Instant) {
        guard image.allBrokers.contains(where: \.hasUnverifiedLogs) else { return }
        active?.logComparisons.nextRun = now
    }

    mutating func compareLogs(in draft: inout MetadataDraft, now: Instant) {
        let timeout = Duration.milliseconds(broker.int("election.log.comparison.timeout.ms"))
        active?.logComparisons.run(in: &draft, timeout: timeout, now: now)
    }

    /// Processes the log ends in a heartbeat, and returns the log ends that the broker has yet to report.
    mutating func exchangeLogEnds(
        with request: BrokerHeartbeat, in draft: inout MetadataDraft, now: Instant
    ) -> [LogEndRequest] {
        guard let due = active?.logComparisons.nextRun else { return [] }
        active?.logComparisons.record(request.logEnds, from: request.broker, epoch: request.epoch)
        if due <= now || !request.logEnds.isEmpty || !draft.records.isEmpty {
            compareLogs(in: &draft, now: now)
        }
        return active?.logComparisons.requests[request.broker] ?? []
    }
}

package import ConnectAPI
internal import Model

/// The retry state of a sink task: the backoff after a retriable error, and the records that `put` already processed.
///
/// The worker does not poll the consumer during `put`. With a slow destination server, every attempt could exceed
/// `max.poll.interval.ms`, and the consumer would lose its partitions before any commit. To prevent this, a `put` that
/// reaches its `putDeadline` throws `deadlineReached`, and continues after the worker has polled.
package struct PutRetrier {
    /// The error that ends a `put` at its deadline. This error does not count as a failure.
    package static let deadlineReached = ConnectError(
        .retriable,
        "The destination server is slow, so the task has interrupted its batch to remain in the consumer group.",
        remedy: "No action is needed unless the task's lag grows.")

    private static let backoffMax = Duration.seconds(60)
    /// The upper limit on a retry delay that the server requests.
    private static let requestedDelayMax = Duration.seconds(3_600)

    private let context: any SinkTaskContext
    private let retriesMax: Int
    private let initialBackoff: Duration
    private let putTimeMax: Duration
    private var failures = 0
    /// For each partition, the offset after the last record that a failed `put` has processed.
    private var processed: [SinkPartition: Int64] = [:]

    package init(_ config: Config, context: any SinkTaskContext, retriesMax: Int, backoff: Duration)
    {
        let interval =
            config.properties["consumer.override.max.poll.interval.ms"]
            ?? context.workerProperties["consumer.max.poll.interval.ms"]
        // A `put` may use a sixth of `max.poll.interval.ms`, which leaves time for its last request to finish.
        putTimeMax = .milliseconds(interval.flatMap { Int32($0.trimmedAsInJava) } ?? 300_000) / 6
        self.context = context
        self.retriesMax = retriesMax
        initialBackoff = min(backoff, Self.backoffMax)
    }

    /// Returns the uptime after which a `put` that starts now must not send another request.
    package func putDeadline() -> Duration { context.uptime + putTimeMax }

    /// Returns the records that no earlier attempt has processed.
    package func unprocessedRecords(of records: [SinkRecord]) -> [SinkRecord] {
        processed.isEmpty ? records : records.filter { $0.offset >= processed[$0.origin] ?? .min }
    }

    /// Resets the count of consecutive failures. Call this method after an operation has succeeded.
    package mutating func resetFailures() { failures = 0 }

    package mutating func recordSuccess(_ records: [SinkRecord]) {
        if !records.isEmpty { processed = [:] }
    }

    /// Discards the progress of revoked partitions, whose records will arrive again from their committed offsets.
    package mutating func discardProgress(_ partitions: [SinkPartition]) {
        for partition in partitions { processed[partition] = nil }
    }

    /// Records a failure and returns the error that `put` must throw.
    ///
    /// - Parameters:
    ///   - done: the records that this attempt has processed.
    ///   - minimumDelay: the wait that the server has requested.
    package mutating func recordFailure(
        with error: ConnectError, after done: ArraySlice<SinkRecord>, minimumDelay: Duration = .zero
    ) -> ConnectError {
        guard error.isRetriable else { return error }
        for record in done { processed[record.origin] = record.offset + 1 }
        if error == Self.deadlineReached {
            context.setRetryBackoff(.zero)
            return error
        }
        guard failures < retriesMax else {
            return ConnectError(
                .failed, "\(error.message) \(retriesMax) retries have failed.", remedy: error.remedy
            )
        }
        let delay = max(
            min(initialBackoff * (1 << min(failures, 16)), Self.backoffMax),
            min(minimumDelay, Self.requestedDelayMax))
        failures += 1
        context.setRetryBackoff(delay)
        context.log.warn(
            "sinkRetry",
            ["attempt": failures, "delayMs": delay.inMilliseconds, "cause": error.message])
        return error
    }
}

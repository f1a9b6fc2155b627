package import Model
package import Wire

/// A state machine that detects when the requests of clients fail in the same way for a long time.
///
/// Clients retry most errors without reporting them, and single errors are normal, for example after a leader change.
/// The detector therefore reports a failure only after it has recurred for a minimum time, and then once per
/// `reportInterval`.
package struct RepeatedFailureDetector {
    /// The identity of a failure. Failed requests with equal keys count as one recurring failure.
    package struct Key: Hashable, Sendable {
        package let api: ApiKey
        /// The error code of the failure. The value is `.none` for a blocked consumer, which has received neither
        /// records nor an error.
        package let error: ErrorCode
        package let resource: String

        package init(api: ApiKey, error: ErrorCode, resource: String) {
            self.api = api
            self.error = error
            self.resource = resource
        }
    }

    /// The data for a log message about a request failure that keeps recurring: how often the failure has occurred, and
    /// for how long.
    package struct Report: Equatable {
        /// The number of requests that have had this failure since the failure first occurred.
        package let count: Int
        package let duration: Duration
    }

    /// The maximum time between two failed requests that count as the same recurring failure. This time is longer than
    /// the default request timeout of clients.
    package static let gapMax = Duration.seconds(40)
    package static let reportInterval = Duration.seconds(60)
    /// The minimum number of failed requests before a failure is reported.
    package static let countMin = 3
    /// The maximum number of distinct failures that the detector tracks at the same time. At this limit, the detector
    /// ignores new failures until a tracked failure stops recurring.
    package static let trackedMax = 256

    private struct History {
        let start: Instant
        var latest: Instant
        var count = 1
        var reportedAt: Instant?
    }

    private var histories: [Key: History] = [:]
    private var nextExpiration = Instant.zero

    package init() {}

    /// Records a request that has failed at `now`. Returns a report if the failure has lasted for `durationMin` and a
    /// report is due.
    package mutating func record(
        _ key: Key, receivedAt: Instant, now: Instant, durationMin: Duration
    ) -> Report? {
        if now >= nextExpiration {
            histories = histories.filter { now - $0.value.latest <= Self.gapMax }
            nextExpiration = now + .seconds(1)
        }
        guard var history = histories[key], !Self.hasEnded(history, at: receivedAt) else {
            if histories[key] != nil || histories.count < Self.trackedMax {
                histories[key] = History(start: receivedAt, latest: now)
            }
            return nil
        }
        defer { histories[key] = history }
        history.latest = max(history.latest, now)
        history.count += 1
        guard history.count >= Self.countMin, now - history.start >= durationMin,
            history.reportedAt.map({ now - $0 >= Self.reportInterval }) ?? true
        else { return nil }
        history.reportedAt = now
        return Report(count: history.count, duration: now - history.start)
    }

    /// Returns true if the time since the latest failed request is much longer than the mean interval between the
    /// earlier failed requests. A client retries at a steady rate, so a long pause separates two distinct incidents.
    private static func hasEnded(_ history: History, at now: Instant) -> Bool {
        guard history.count > 1 else { return now - history.latest > gapMax }
        let meanInterval = (history.latest - history.start) / (history.count - 1)
        return now - history.latest > min(max(meanInterval * 4, .seconds(3)), gapMax)
    }
}

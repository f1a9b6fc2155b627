public import Metadata
internal import Model
public import Ports
internal import Synchronization

/// The `request_percentage` accounting of one request (KIP-124), like Kafka's `ClientRequestQuotaManager`. A request
/// has one only if such a quota applies to its client. Safe to use from any loop.
///
/// The request is charged for the time that event loops spend on it, but not for the time that it waits. A quota of 100
/// allows the full use of one loop.
public final class RequestQuota: Sendable {
    /// A running measurement of work on the request.
    public struct Timer {
        fileprivate let quota: RequestQuota
        fileprivate let start: Instant

        /// Charges the time since the timer started.
        public func stop() { quota.charge(since: start) }
    }

    /// The clients that share the quota.
    public let group: ClientQuotaGroup
    private let manager: ClientQuotaManager
    private let percentage: Double
    private let windows: QuotaWindows
    /// The event loop of the request's connection.
    private let loop: any EventLoop
    private let exempt = Atomic<Bool>(false)
    /// The time from which the running dispatch has not been charged yet, or nil outside `measureDispatch`.
    private let dispatchStart = Mutex<Instant?>(nil)
    private let unreportedNanoseconds = Atomic<Int64>(0)
    private let decidedThrottleTime = Mutex<Duration?>(nil)

    public init(
        percentage: Double, sharedBy group: ClientQuotaGroup, manager: ClientQuotaManager,
        windows: QuotaWindows, on loop: any EventLoop
    ) {
        self.percentage = percentage
        self.group = group
        self.manager = manager
        self.windows = windows
        self.loop = loop
    }

    /// True if the request is neither charged nor throttled. Its handler must set this before it starts any work.
    public var isExempt: Bool {
        get { exempt.load(ordering: .acquiring) }
        set { exempt.store(newValue, ordering: .releasing) }
    }

    /// Runs `body`, which starts the request on the connection's loop, and charges the time that it takes.
    public func measureDispatch<Failure>(_ body: () throws(Failure) -> Void) throws(Failure) {
        dispatchStart.withLock { $0 = loop.clock }
        defer {
            chargeDispatch()
            dispatchStart.withLock { $0 = nil }
        }
        try body()
    }

    /// Starts to measure work on the request, on any loop. Returns nil if `measureDispatch` already covers that work.
    public func startTimer() -> Timer? {
        if loop.isCurrent, dispatchStart.withLock({ $0 != nil }) { return nil }
        return Timer(quota: self, start: loop.clock)
    }

    /// The time for which the client is throttled after this request, at most one quota window. The first read decides
    /// the value, so that the connection is muted for the time that the response reports.
    public var throttleTime: Duration {
        guard !isExempt else { return .zero }
        chargeDispatch()
        return decidedThrottleTime.withLock { decided in
            let time = decided ?? min(consume(0, at: loop.clock), windows.length)
            decided = time
            return time
        }
    }

    /// Returns the measured time that no earlier call has returned, for metrics.
    public func takeUnreportedTime() -> Duration {
        .nanoseconds(unreportedNanoseconds.exchange(0, ordering: .relaxed))
    }

    /// Charges the running dispatch, if any, up to now.
    private func chargeDispatch() {
        dispatchStart.withLock { start in
            guard let since = start else { return }
            charge(since: since)
            start = loop.clock
        }
    }

    private func charge(since start: Instant) {
        let now = loop.clock
        let nanoseconds = max(now.nanoseconds - start.nanoseconds, 0)
        unreportedNanoseconds.wrappingAdd(nanoseconds, ordering: .relaxed)
        if !isExempt { _ = consume(Double(nanoseconds), at: now) }
    }

    /// Records `nanoseconds` for the group, which may use 10 ms per second for each percent of the quota.
    private func consume(_ nanoseconds: Double, at now: Instant) -> Duration {
        manager.record(
            nanoseconds, of: .init(limit: .requestPercentage, share: group),
            limit: min(percentage, 1e9) * 1e7, over: windows, at: now)
    }
}

internal import Diagnostics
internal import ClientRuntime
internal import Model
internal import Platform

/// A value that is loaded on demand and reused for a short time. Concurrent callers share one load.
actor CachedValue<Value: Sendable> {
    private let maxAge: Duration
    private let isCurrent: (@Sendable (Value, Instant) async -> Bool)?
    private let load: @Sendable () async throws(ClientError) -> Value
    private var latest: (result: Result<Value, ClientError>, at: Instant)?
    private var loading: Task<Result<Value, ClientError>, Never>?
    private var generation = 0

    /// Creates a cache. When the cached value is older than `maxAge`, `value()` calls `isCurrent` with the value and
    /// its load time, and reuses the value if `isCurrent` returns true.
    init(
        maxAge: Duration, isCurrent: (@Sendable (Value, Instant) async -> Bool)? = nil,
        load: @escaping @Sendable () async throws(ClientError) -> Value
    ) {
        (self.maxAge, self.isCurrent, self.load) = (maxAge, isCurrent, load)
    }

    /// Returns the cached value, and reloads it first if it has expired. Throws the error of a failed load.
    func value() async throws(ClientError) -> Value {
        if let latest, SystemClock.monotonic() - latest.at < maxAge {
            return try latest.result.get()
        }
        if let latest, case .success(let value) = latest.result,
            await isCurrent?(value, latest.at) == true
        {
            return value
        }
        return try await startLoading().value.get()
    }

    /// Returns the value, and waits at most `limit` for a reload. If the reload takes longer, this method returns the
    /// previous value. Returns nil if the latest load failed or is older than `staleMax`.
    func value(waitingAtMost limit: Duration, staleMax: Duration) async -> Value? {
        let start = SystemClock.monotonic()
        if latest.map({ start - $0.at >= maxAge }) ?? true { startLoading() }
        while loading != nil, SystemClock.monotonic() - start < limit {
            do { try await Task.sleep(for: .milliseconds(10)) } catch { break }
        }
        guard let latest, start - latest.at < staleMax, case .success(let value) = latest.result
        else { return nil }
        return value
    }

    /// Discards the cached value. The result of a load that is in flight is not cached either.
    func invalidate() {
        (latest, loading) = (nil, nil)
        generation += 1
    }

    @discardableResult
    private func startLoading() -> Task<Result<Value, ClientError>, Never> {
        if let loading { return loading }
        let started = generation
        let task = Task {
            let result = await Result(of: load)
            if generation == started {
                (latest, loading) = ((result, SystemClock.monotonic()), nil)
            }
            return result
        }
        loading = task
        return task
    }
}

public import ClientCore
public import Model
internal import Ports
public import Wire
internal import WireMessages

/// The async face of `LoopAdmin`, which inspects and manages a cluster. It corresponds to Kafka's `Admin`.
///
/// Operations retry transient failures, such as a broken connection or a controller change, until `operationTimeout`
/// expires. Operations on several topics or resources return a result for each. Cancelling a task fails its
/// operation with `cancelled`.
public final class Admin: Sendable {
    private let base: LoopBound<LoopAdmin>
    let runtime: ClientRuntime
    let configuration: ClientConfiguration

    public init(_ configuration: ClientConfiguration, runtime: ClientRuntime) {
        self.configuration = configuration
        self.runtime = runtime
        base = LoopBound(LoopAdmin(configuration, runtime: runtime), on: runtime.loop)
    }

    /// Waits until any server responds. If none responds within `limit`, throws an error that lists the servers.
    public func waitUntilReachable(within limit: Duration) async throws(ClientError) {
        _ = try await send(ApiVersionsExchange.request, within: limit)
    }

    /// Closes all connections and fails the pending operations.
    public func close() async { await base.value { $0.close() } }
}

extension Admin {
    /// Runs one operation of `LoopAdmin`, and does not retry it.
    package func attempt<Output: Sendable>(
        _ operation: @escaping @Sendable (LoopAdmin, @escaping LoopAdmin.Completion<Output>) -> Void
    ) async throws(ClientError) -> Output {
        try await base.perform { admin, result in operation(admin) { result.resolve($0) } }
    }

    /// Sends a request and decodes its response. Connection failures are retried within `limit`. The caller must check
    /// the response's error codes.
    public func send<Request: RequestMessage>(
        _ request: Request, to destination: RequestDestination = .any,
        versions: ClosedRange<Int16> = Request.validVersions, within limit: Duration? = nil
    ) async throws(ClientError) -> LoopAdmin.Response<Request.Response> {
        let limit = limit ?? configuration.operationTimeout
        return try await attempt {
            $0.send(request, to: destination, versions: versions, within: limit, then: $1)
        }
    }

    /// Performs an operation at the partition leaders, and returns a result for each partition. Retriable errors are
    /// retried for up to four rounds, because leadership may be changing.
    public func sendToLeaders<Request, Value>(_ operation: LeaderRequest<Request, Value>)
        async throws(ClientError) -> LeaderRequest<Request, Value>.Results
    {
        var (results, operation) = (LeaderRequest<Request, Value>.Results(), operation)
        for round in 0..<4 where !operation.partitions.isEmpty {
            if round > 0 { await sleep(for: configuration.retryBackoff * (1 << round)) }
            let found = try await retrying("fetching topic metadata") {
                [operation] limit throws(ClientError) in
                try await attempt { $0.sendToLeaders(operation, within: limit, then: $1) }
            }
            results.merge(found) { $1 }
            operation.partitions.removeAll { results[$0]?.error?.isRetriable != true }
        }
        return results
    }

    /// Runs `attempt` until it succeeds, throws a non-retriable error or times out. Retriable errors are retried with
    /// backoff.
    func retrying<R: Sendable>(
        _ operation: String, within limit: Duration? = nil,
        _ attempt: (_ remaining: Duration) async throws(ClientError) -> R
    ) async throws(ClientError) -> R {
        let limit = limit ?? configuration.operationTimeout
        let start = await now()
        let backoff = ExponentialBackoff(
            initial: configuration.retryBackoff, maximum: configuration.retryBackoffMax)
        var random = PRNG(seed: runtime.entropy.next())
        var failures = 0
        var cause: String?
        while true {
            let remaining = limit - (await now() - start)
            guard remaining > .zero else {
                throw .timedOut(operation: operation, limit: limit, cause: cause)
            }
            do {
                return try await attempt(remaining)
            } catch .timedOut(_, _, let inner) {
                throw .timedOut(operation: operation, limit: limit, cause: inner ?? cause)
            } catch {
                guard error.isRetriable, error.shouldRetryAfterBackoff, !configuration.isDirect
                else {
                    throw error
                }
                cause = error.description
                failures += 1
                await sleep(for: min(backoff.delay(after: failures, using: &random), remaining))
            }
        }
    }

    func now() async -> Instant { await base.value { $0.loop.now } }

    /// Returns the wall-clock time of the client's event loop.
    public func wallTime() async -> Timestamp { await base.value { $0.loop.wallTime } }

    /// Sleeps on the client's event loop, which uses virtual time in the simulator. Cancellation ends the sleep.
    public func sleep(for length: Duration) async {
        await base.perform(
            { admin, result in
                let loop = admin.loop
                loop.scheduleTimer(at: loop.now + length) { result.resolve(()) }
            }, interrupt: { $1.resolve(()) })
    }
}

internal import Bytes
public import ClientCore
public import Model
internal import Ports
public import Wire
internal import WireMessages

/// A client that inspects and manages a cluster. It corresponds to Kafka's `Admin`.
///
/// Operations retry transient failures, such as a broken connection or a controller change, until `operationTimeout`
/// expires. Operations on several topics or resources return a result for each. Cancelling a task fails its
/// operation with `cancelled`.
public final class Admin: Sendable {
    private let driver: LoopBound<ClientDriver>
    let runtime: ClientRuntime
    let configuration: ClientConfiguration

    public init(_ configuration: ClientConfiguration, runtime: ClientRuntime) {
        self.configuration = configuration
        self.runtime = runtime
        driver = LoopBound(
            ClientDriver(configuration, runtime: runtime), on: runtime.loop)
    }

    /// Waits until any server responds. If none responds within `limit`, throws an error that lists the servers.
    public func waitUntilReachable(within limit: Duration) async throws(ClientError) {
        _ = try await send(ApiVersionsExchange.request, within: limit)
    }

    /// Closes all connections and fails the pending operations.
    public func close() async {
        await withCheckedContinuation { continuation in
            driver.post { driver in
                driver.close()
                continuation.resume()
            }
        }
    }
}

extension Admin {
    /// A decoded response and the node that sent it.
    public struct Response<Message: Sendable>: Sendable {
        public let message: Message
        /// The node that responded, or `.none` if its ID is unknown.
        public let node: BrokerID
        public let version: Int16
        /// True if an earlier attempt received no response. The server may have processed that attempt.
        public let isRetry: Bool
    }

    /// Sends a request and decodes its response. Connection failures are retried within `limit`. The caller must check
    /// the response's error codes.
    public func send<Request: RequestMessage>(
        _ request: Request, to destination: RequestDestination = .any,
        versions: ClosedRange<Int16> = Request.validVersions, within limit: Duration? = nil
    ) async throws(ClientError) -> Response<Request.Response> {
        let outgoing = OutgoingRequest(request, versions: versions)
        let response: CallResponse = try await driver.perform { driver, result in
            driver.call(outgoing, to: destination, within: limit) { result.resolve($0) }
        }
        do {
            var reader = ByteReader(response.body)
            let message = try Request.Response(from: &reader, version: response.version)
            return Response(
                message: message, node: response.node, version: response.version,
                isRetry: response.isRetry)
        } catch {
            throw .malformedResponse(api: "\(Request.apiKey)", error)
        }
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

    func now() async -> Instant {
        await withCheckedContinuation { continuation in
            driver.post { continuation.resume(returning: $0.runtime.loop.now) }
        }
    }

    /// Returns the wall-clock time of the client's event loop.
    public func wallTime() async -> Timestamp {
        await withCheckedContinuation { continuation in
            driver.post { continuation.resume(returning: $0.runtime.loop.wallTime) }
        }
    }

    /// Sleeps on the client's event loop, which uses virtual time in the simulator. Cancellation ends the sleep.
    public func sleep(for length: Duration) async {
        await driver.perform(
            { driver, result in
                let loop = driver.runtime.loop
                loop.scheduleTimer(at: loop.now + length) { result.resolve(()) }
            }, interrupt: { $1.resolve(()) })
    }
}

extension ErrorCode {
    /// Throws `rejected` unless the code is `none`.
    func check(_ message: String? = nil) throws(ClientError) {
        guard self == .none else { throw .rejected(self, message: message) }
    }
}

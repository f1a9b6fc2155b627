internal import Bytes
public import Model
internal import Ports
public import Wire
internal import WireMessages

/// A client that inspects and manages a cluster. It corresponds to Kafka's `Admin`.
///
/// Operations retry transient failures, such as a broken connection or a controller change, until `operationTimeout`
/// expires. Operations on several topics or resources return a result for each.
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
    public func reach(within limit: Duration) async throws(ClientError) {
        _ = try await ask(ApiVersionsQuestion.request, within: limit)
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
    public struct Answer<Message: Sendable>: Sendable {
        public let message: Message
        /// The node that responded, or `.none` if its ID is unknown.
        public let node: BrokerID
        public let version: Int16
        /// True if an earlier attempt received no response. The server may have processed that attempt.
        public let isRepeated: Bool
    }

    /// Sends a request and decodes its response. Connection failures are retried within `limit`. The caller must check
    /// the response's error codes.
    public func ask<Request: RequestMessage>(
        _ request: Request, of destination: Destination = .any,
        versions: ClosedRange<Int16> = Request.validVersions, within limit: Duration? = nil
    ) async throws(ClientError) -> Answer<Request.Response> {
        let outgoing = OutgoingRequest(request, versions: versions)
        let result = await withCheckedContinuation { continuation in
            driver.post { driver in
                driver.call(outgoing, to: destination, within: limit) {
                    continuation.resume(returning: $0)
                }
            }
        }
        let answer = try result.get()
        do {
            var reader = ByteReader(answer.body)
            let message = try Request.Response(from: &reader, version: answer.version)
            return Answer(
                message: message, node: answer.node, version: answer.version,
                isRepeated: answer.isRepeated)
        } catch {
            throw .malformedAnswer(api: "\(Request.apiKey)", error)
        }
    }

    /// Runs `attempt` until it succeeds, throws a non-retriable error or times out. Retriable errors are retried with
    /// backoff.
    func retrying<R: Sendable>(
        _ operation: String, within limit: Duration? = nil,
        _ attempt: (_ left: Duration) async throws(ClientError) -> R
    ) async throws(ClientError) -> R {
        let limit = limit ?? configuration.operationTimeout
        let start = await now()
        let backoff = Backoff(
            first: configuration.retryBackoff, most: configuration.retryBackoffMax)
        var random = PRNG(seed: runtime.entropy.next())
        var failures = 0
        var cause: String?
        while true {
            let left = limit - (await now() - start)
            guard left > .zero else {
                throw .timedOut(operation: operation, limit: limit, cause: cause)
            }
            do {
                return try await attempt(left)
            } catch .timedOut(_, _, let inner) {
                throw .timedOut(operation: operation, limit: limit, cause: inner ?? cause)
            } catch {
                guard error.isRetriable, error.isWorthPausing, !configuration.isDirect else {
                    throw error
                }
                cause = error.description
                failures += 1
                await sleep(for: min(backoff.pause(after: failures, using: &random), left))
            }
        }
    }

    private func now() async -> Instant {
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

    /// Sleeps on the client's event loop, which uses virtual time in the simulator.
    public func sleep(for length: Duration) async {
        await withCheckedContinuation { continuation in
            driver.post { driver in
                let loop = driver.runtime.loop
                loop.arm(at: loop.now + length) { continuation.resume() }
            }
        }
    }
}

extension ErrorCode {
    /// Throws `refused` unless the code is `none`.
    func check(_ message: String? = nil) throws(ClientError) {
        guard self == .none else { throw .refused(self, message: message) }
    }
}

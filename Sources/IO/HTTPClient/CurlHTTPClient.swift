internal import Model
internal import Networking
internal import Platform
public import Ports
internal import Synchronization

/// The libcurl implementation of `HTTPTransport`. Requests run on worker threads, which start on demand, and reuse the
/// connections of earlier requests.
public final class CurlHTTPClient: HTTPTransport {
    /// How long loaded key and trust stores are used before their files are read again.
    private static let credentialsLifetime = Duration.seconds(60)
    /// The maximum number of cached TLS configurations. The cache is cleared when it reaches this size.
    private static let credentialsMax = 64

    private let pool: BoundedWorkerPool
    private let idleSessionsMax: Int
    private let needsBodies: Bool
    private let idleSessions = Mutex<[CurlSession]>([])
    private let credentials = Mutex<[TLSSettings: (value: PEMCredentials, expiry: Instant)]>([:])

    /// - Parameters:
    ///   - concurrencyMax: The maximum number of requests that `send` performs at the same time.
    ///   - pendingMax: The maximum number of queued and running requests. Further ones fail with `tooManyRequests`.
    ///   - needsBodies: If false, a response whose status and headers are complete is returned even if its body is
    ///     too large, too slow or cut off. The body is then incomplete.
    public init(concurrencyMax: Int = 8, pendingMax: Int = 1_000, needsBodies: Bool = true) {
        self.needsBodies = needsBodies
        pool = BoundedWorkerPool(
            name: "http-client", threadsMax: concurrencyMax, pendingMax: pendingMax)
        idleSessionsMax = concurrencyMax
    }

    /// Throws if libcurl cannot be loaded. May block on disk I/O.
    public func checkAvailable() throws(HTTPClientError) { _ = try CurlSession() }

    public func send(
        _ request: HTTPClientRequest,
        completion: @escaping @Sendable (Result<HTTPClientResponse, HTTPClientError>) -> Void
    ) {
        send(request, via: .fromEnvironment, completion: completion)
    }

    /// Sends `request` through `proxy` without blocking. `completion` runs exactly once, on any thread.
    public func send(
        _ request: HTTPClientRequest, via proxy: HTTPProxy,
        completion: @escaping @Sendable (Result<HTTPClientResponse, HTTPClientError>) -> Void
    ) {
        let submittedAt = SystemClock.monotonic()
        let isQueued = pool.submit { [self] in
            var request = request
            // The time in the queue counts towards the timeout.
            request.timeout -= SystemClock.monotonic() - submittedAt
            completion(Result { () throws(HTTPClientError) in try perform(request, via: proxy) })
        }
        guard !isQueued else { return }
        let cause = "\(pool.pendingMax) HTTP requests are already pending"
        completion(.failure(HTTPClientError(.tooManyRequests, cause)))
    }

    /// Performs `request` on the calling thread, which blocks. Never call it on an event loop.
    public func perform(_ request: HTTPClientRequest, via proxy: HTTPProxy = .fromEnvironment)
        throws(HTTPClientError) -> HTTPClientResponse
    {
        guard request.timeout > .zero else {
            throw HTTPClientError(.timedOut, "the request timed out before it was sent")
        }
        let credentials = try credentials(for: request.tls)
        let session: CurlSession
        if let idle = idleSessions.withLock({ $0.popLast() }) {
            session = idle
        } else {
            session = try CurlSession()
        }
        defer { idleSessions.withLock { if $0.count < idleSessionsMax { $0.append(session) } } }
        return try session.perform(request, credentials, via: proxy, needsBody: needsBodies)
    }

    private func credentials(for settings: TLSSettings) throws(HTTPClientError) -> PEMCredentials {
        let now = SystemClock.monotonic()
        if let cached = credentials.withLock({ $0[settings] }), now < cached.expiry {
            return cached.value
        }
        let loaded: PEMCredentials
        do throws(TLSError) {
            loaded = try PEMCredentials(settings)
        } catch {
            throw HTTPClientError(.insecure, error.description)
        }
        credentials.withLock { cache in
            if cache.count >= Self.credentialsMax { cache.removeAll() }
            cache[settings] = (loaded, now + Self.credentialsLifetime)
        }
        return loaded
    }
}

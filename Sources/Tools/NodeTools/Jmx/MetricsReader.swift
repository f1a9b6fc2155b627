internal import Bytes
internal import Client
internal import Model
internal import Ports
internal import ToolKit

/// The URL of a node's HTTP metrics endpoint.
package struct MetricsAddress: Hashable, Sendable, CustomStringConvertible {
    /// The metrics URL for the default value of `http.listener`.
    static let standard = "http://localhost:9644/metrics"

    let server: ServerAddress
    let path: String

    /// Parses a URL such as `http://host:port/metrics`. The path defaults to `/metrics`.
    init(_ text: String) throws(ToolFailure) {
        guard !text.hasPrefix("service:jmx:") else {
            throw .failed(
                "Martlet has no JVM and does not support JMX. Pass the node's metrics URL "
                    + "(http.listener), as in --jmx-url \(Self.standard)")
        }
        guard text.hasPrefix("http://") else {
            throw .usage("'\(text)' is not a metrics URL. Use the form \(Self.standard)")
        }
        let rest = text.dropFirst(7)
        let slash = rest.firstIndex(of: "/") ?? rest.endIndex
        do { server = try ServerAddress(String(rest[..<slash])) } catch { throw ToolFailure(error) }
        let path = rest[slash...]
        // Reject spaces and control characters, because a line break would inject a second HTTP request.
        guard path.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else {
            throw .usage("'\(text)' is not a metrics URL. Use the form \(Self.standard)")
        }
        self.path = path.isEmpty || path == "/" ? "/metrics" : String(path)
    }

    package var description: String { "http://\(server)\(path)" }
}

/// The result of one scrape of a node's metrics.
struct MetricsScrape: Sendable {
    let lines: [MetricLine]
    /// The local monotonic time at which the response arrived. `wallTime` is the corresponding wall-clock time.
    let instant: Instant
    let wallTime: Timestamp
}

/// A minimal HTTP/1.0 client that scrapes a node's metrics.
struct MetricsReader: Sendable {
    /// The reason why a scrape failed.
    enum Failure: Error, Hashable {
        /// The node did not respond, or the response was truncated. This failure is retriable.
        case unreachable(String)
        /// The server responded, but not with metrics.
        case invalidResponse(String)

        var reason: String {
            switch self {
            case .unreachable(let reason), .invalidResponse(let reason): reason
            }
        }
    }

    /// The maximum response size in bytes, which is enough for hundreds of thousands of partitions.
    static let maxResponseBytes = 64 << 20
    /// The maximum size of the response headers in bytes.
    private static let maxHeaderBytes = 64 << 10

    let address: MetricsAddress
    let runtime: ClientRuntime

    /// Scrapes the node's metrics endpoint once.
    ///
    /// - Parameter limit: The timeout for the whole scrape, including the connection setup.
    func read(within limit: Duration) async throws(Failure) -> MetricsScrape {
        let result: Result<MetricsScrape, Failure> = await withCheckedContinuation { continuation in
            runtime.loop.post {
                MetricsRequestHandler(address) { continuation.resume(returning: $0) }
                    .begin(runtime, limit)
            }
        }
        return try result.get()
    }

    func pause(for length: Duration) async {
        await withCheckedContinuation { continuation in
            runtime.loop.post {
                runtime.loop.scheduleTimer(at: runtime.loop.now + length) { continuation.resume() }
            }
        }
    }

    /// Validates the status line and the content length of a complete HTTP response, and returns its body.
    static func body(of response: [UInt8]) throws(Failure) -> String {
        var end = 0
        while !response[end...].starts(with: [13, 10, 13, 10]) {
            end += 1
            guard end < response.count else { throw .unreachable("the response is truncated") }
            guard end < maxHeaderBytes else { throw .invalidResponse("the response is not HTTP") }
        }
        let head = String(decoding: response[..<end], as: UTF8.self).split(separator: "\r\n")
        let words = head.first?.split(separator: " ", maxSplits: 1) ?? []
        guard words.count == 2, words[0].hasPrefix("HTTP/") else {
            throw .invalidResponse("the response is not HTTP")
        }
        guard words[1].hasPrefix("200") else {
            throw .invalidResponse("the HTTP status is '\(words[1])'")
        }
        let body = response[(end + 4)...]
        let length = head.first { $0.lowercased().hasPrefix("content-length:") }?
            .split(separator: ":").last.flatMap { Int($0.filter { $0 != " " }) }
        if let length, body.count < length { throw .unreachable("the response is truncated") }
        return String(decoding: body, as: UTF8.self)
    }
}

/// The connection handler for one HTTP metrics request, confined to its event loop. The response ends when the
/// connection closes.
private final class MetricsRequestHandler: ConnectionHandler {
    private let address: MetricsAddress
    private let done: (Result<MetricsScrape, MetricsReader.Failure>) -> Void
    private var response: [UInt8] = []
    private var timer: TimerID?

    init(
        _ address: MetricsAddress,
        then done: @escaping (Result<MetricsScrape, MetricsReader.Failure>) -> Void
    ) {
        self.address = address
        self.done = done
    }

    func begin(_ runtime: ClientRuntime, _ limit: Duration) {
        let connection = runtime.transport.connect(
            host: address.server.host, port: address.server.port,
            options: SocketOptions(framing: .none, connectTimeout: limit), on: runtime.loop,
            handler: self)
        // The timer also keeps this handler alive until the request completes.
        timer = runtime.loop.scheduleTimer(at: runtime.loop.now + limit) {
            self.timer = nil
            connection.close(discarding: true)
        }
    }

    func connected(_ connection: any Connection) {
        let request =
            "GET \(address.path) HTTP/1.0\r\nHost: \(address.server)\r\nAccept: text/plain\r\n\r\n"
        connection.send([.bytes(SharedBytes(utf8: request))])
    }

    func received(_ frames: [SharedBytes], on connection: any Connection) {
        for frame in frames { response += frame.array }
        if response.count > MetricsReader.maxResponseBytes { connection.close(discarding: true) }
    }

    func drained(_ connection: any Connection) {}

    func closed(_ connection: any Connection, _ reason: CloseReason) {
        if let timer { connection.loop.cancelTimer(timer) }
        done(page(connection.loop, reason))
    }

    private func page(
        _ loop: any EventLoop, _ reason: CloseReason
    ) -> Result<MetricsScrape, MetricsReader.Failure> {
        switch reason {
        case .failed(let error): return .failure(.unreachable(error.reason))
        case .closedLocally where response.count > MetricsReader.maxResponseBytes:
            return .failure(.invalidResponse("the response is too large"))
        case .closedLocally, .idle, .invalidFrame:
            return .failure(.unreachable("the response timed out"))
        case .closedByPeer: break
        }
        do {
            let text = try MetricsReader.body(of: response)
            return .success(
                MetricsScrape(
                    lines: MetricLine.all(in: text), instant: loop.now, wallTime: loop.wallTime))
        } catch {
            return .failure(error)
        }
    }
}

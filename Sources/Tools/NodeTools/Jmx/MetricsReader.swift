internal import Bytes
internal import ClientRuntime
internal import HTTPClient
internal import Model
internal import Platform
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

/// A client that scrapes a node's metrics.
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

    let address: MetricsAddress
    private let http = CurlHTTPClient(concurrencyMax: 1)

    init(address: MetricsAddress) { self.address = address }

    /// Scrapes the node's metrics endpoint once.
    ///
    /// - Parameter limit: The timeout for the whole scrape, including the connection setup.
    func read(within limit: Duration) async throws(Failure) -> MetricsScrape {
        var request = HTTPClientRequest(url: address.description)
        (request.connectTimeout, request.timeout) = (limit, limit)
        request.responseBytesMax = Self.maxResponseBytes
        let result = await withCheckedContinuation { continuation in
            http.send(request) { continuation.resume(returning: $0) }
        }
        let (instant, wallTime) = (SystemClock.monotonic(), SystemClock.wall())
        return MetricsScrape(
            lines: MetricLine.all(in: try Self.page(of: result)), instant: instant,
            wallTime: wallTime)
    }

    /// Returns the body of a successful response.
    static func page(of result: Result<HTTPClientResponse, HTTPClientError>) throws(Failure)
        -> String
    {
        switch result {
        case .failure(let error):
            throw error.isRetriable
                ? .unreachable(error.description) : .invalidResponse(error.description)
        case .success(let response):
            guard response.status == 200 else {
                throw .invalidResponse("the HTTP status is \(response.status)")
            }
            return String(decoding: response.body.array, as: UTF8.self)
        }
    }
}

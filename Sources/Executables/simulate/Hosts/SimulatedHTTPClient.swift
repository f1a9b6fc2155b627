internal import Bytes
internal import HTTP
internal import Model
internal import Ports

/// An HTTP client that passes requests directly to the handler of another simulated process.
final class SimulatedHTTPClient: HTTPTransport, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    typealias Server = (
        url: String, handle: (HTTPRequest, @escaping @Sendable (HTTPResponse) -> Void) -> Void
    )

    private let loop: any EventLoop
    private let server: (String) -> Server?

    /// - Parameter server: Returns the running server for a request's URL, or nil to refuse the connection.
    init(on loop: any EventLoop, server: @escaping (String) -> Server?) {
        (self.loop, self.server) = (loop, server)
    }

    func send(
        _ request: HTTPClientRequest,
        completion: @escaping @Sendable (Result<HTTPClientResponse, HTTPClientError>) -> Void
    ) {
        var isPending = true
        let finish = LoopBound(
            { if exchange(&isPending, with: false) { completion($0) } }, on: loop)
        loop.scheduleTimer(at: loop.now + request.timeout) {
            finish.take()(.failure(HTTPClientError(.timedOut, "timeout")))
        }
        guard let target = server(request.url),
            let received = HTTPRequest(
                method: request.method, target: String(request.url.dropFirst(target.url.count)),
                headers: request.headers, body: request.body ?? .empty)
        else { return finish.take()(.failure(HTTPClientError(.failed, "connection refused"))) }
        target.handle(received) { response in
            let converted = HTTPClientResponse(
                status: response.status, body: response.bytes ?? .empty)
            finish.post { $0(.success(converted)) }
        }
    }
}

import Bytes
import HTTPClient
import Model
import Networking
import Platform
import Ports
import Testing

@Suite("The HTTP client")
final class CurlHTTPClientTests {
    /// A server connection that responds with the number of its requests and the request's text. A request must end
    /// with its headers or with `END`. The path `/silent` gets no response.
    private final class Echo: ConnectionHandler {
        private var text = ""
        private var count = 0

        func connected(_ connection: any Connection) {}
        func drained(_ connection: any Connection) {}
        func closed(_ connection: any Connection, _ reason: CloseReason) {}

        func received(_ frames: [SharedBytes], on connection: any Connection) {
            text += frames.compactMap(\.utf8).joined()
            guard text.hasSuffix(text.hasPrefix("GET") ? "\r\n\r\n" : "END"),
                !text.hasPrefix("GET /silent")
            else { return }
            count += 1
            let head =
                "HTTP/1.1 418 Teapot\r\nX-Count: \(count)\r\nContent-Length: \(text.utf8.count)"
            connection.send([.bytes(SharedBytes(utf8: "\(head)\r\n\r\n\(text)"))])
            text = ""
        }
    }

    private let loop: EpollLoop
    private let listener: any Listener
    private let client = CurlHTTPClient(concurrencyMax: 1, pendingMax: 1)
    private var url: String { "http://127.0.0.1:\(listener.port)" }

    init() throws {
        loop = try EpollLoop(name: "test-server")
        listener = try LinuxTransport().listen(
            host: "127.0.0.1", port: 0, options: SocketOptions(framing: .none), loops: [loop]
        ) { _ in Echo() }
        try loop.start()
    }

    deinit {
        listener.close()
        loop.stop()
    }

    private func failure(of request: HTTPClientRequest) -> HTTPClientError.Kind? {
        do { _ = try client.perform(request) } catch { return error.kind }
        return nil
    }

    @Test func `a request carries its method, headers and body, and reuses the connection`() throws
    {
        let put = try client.perform(
            HTTPClientRequest(
                method: "PUT", url: url + "/a/../b?c", headers: [HTTPHeaderField("X-Name", "v")],
                body: SharedBytes(utf8: "body END")))
        let text = try #require(put.body.utf8)
        #expect(put.status == 418)
        #expect(text.hasPrefix("PUT /a/../b?c ") && text.hasSuffix("body END"))
        #expect(text.split(separator: "\r\n" as Character).contains("X-Name: v"))
        let get = try client.perform(HTTPClientRequest(url: url))
        #expect(get.header("x-count") == "2")
        #expect(get.body.utf8?.split(separator: "\r\n" as Character).contains("X-Name: v") == false)
    }

    @Test func `a response that is too large or too late fails the request`() {
        var request = HTTPClientRequest(url: url)
        request.responseBytesMax = 10
        #expect(failure(of: request) == .responseTooLarge)
        request = HTTPClientRequest(url: url + "/silent")
        request.timeout = .milliseconds(100)
        #expect(failure(of: request) == .timedOut)
    }

    @Test func `other URL schemes and header injection are rejected`() {
        for request in [
            HTTPClientRequest(url: "file:///etc/passwd"),
            HTTPClientRequest(method: "GET / HTTP/1.1\r\n", url: url),
            HTTPClientRequest(url: url, headers: [HTTPHeaderField("A", "b\r\nC: d")]),
        ] {
            #expect(failure(of: request) == .invalidRequest)
        }
    }

    @Test func `a request beyond the pending limit fails immediately`() async {
        client.send(HTTPClientRequest(url: url + "/silent")) { _ in }
        let result = await withCheckedContinuation { continuation in
            client.send(HTTPClientRequest(url: url)) { continuation.resume(returning: $0) }
        }
        #expect(throws: HTTPClientError(.tooManyRequests, "1 HTTP requests are already pending")) {
            try result.get()
        }
    }
}

import Bytes
import Glibc
import HTTP
import HTTPServer
import Ports
import Synchronization
import Testing

@Suite("HTTP server")
struct HTTPServerTests {
    private func serve(
        _ adjust: (inout HTTPServer.Limits) -> Void = { _ in },
        handler: @escaping HTTPHandler = {
            $1(HTTPResponse(status: 200, text: "\($0.segments) \($0.body.utf8 ?? "")"))
        }
    ) throws -> HTTPServer {
        var limits = HTTPServer.Limits()
        adjust(&limits)
        return try HTTPServer(host: "127.0.0.1", port: 0, limits: limits, handler: handler)
    }

    private func exchange(_ server: HTTPServer, _ line: String, _ rest: String = "\r\n") -> String {
        let client = RawClient(port: server.port)
        client.send("\(line) HTTP/1.1\r\nHost: h\r\nConnection: close\r\n" + rest)
        return client.readToEnd()
    }

    @Test func `a router decodes segments after it splits the path`() throws {
        var router = HTTPRouter<Int>()
        router.add("PUT", "/a/{name}/b", 1)
        let request = try #require(HTTPRequest(method: "PUT", target: "/a/x%2F+y/b/?q=1+2&q&r=%3D"))
        guard case .found(1, ["x/+y"]) = router.match(request),
            case .methodNotAllowed(["PUT"]) = router.match(.init(method: "GET", target: "/a/x/b")!),
            case .notFound = router.match(.init(method: "PUT", target: "/a/x/y/b")!)
        else { throw HTTPClientError(.failed, "wrong route") }
        #expect(request.parameters("q") + request.parameters("r") == ["1 2", "", "="])
        #expect(PercentEncoding.encode("a/ü\n~") == "a%2F%C3%BC%0A~")
    }

    @Test func `one connection carries pipelined requests with chunked and plain bodies`() throws {
        let server = try serve()
        defer { server.stop() }
        let client = RawClient(port: server.port)
        client.send(
            "POST /a%2Fb HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n"
                + "PUT /c HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 2\r\n\r\nho")
        let text = client.readToEnd()
        #expect(text.contains(#"["a/b"] hi"#) && text.hasSuffix(#"["c"] ho"#))
    }

    @Test func `a server without keep-alive closes the connection after the first response`() throws
    {
        let server = try serve { $0.allowsKeepAlive = false }
        defer { server.stop() }
        let client = RawClient(port: server.port)
        client.send("GET /a HTTP/1.1\r\nHost: h\r\n\r\nGET /b HTTP/1.1\r\nHost: h\r\n\r\n")
        #expect(client.readToEnd().hasSuffix(#"["a"] "#))
    }

    @Test func `malformed and oversized requests are rejected`() throws {
        let server = try serve { ($0.bodyBytesMax, $0.bufferedBytesMax) = (8, 4) }
        defer { server.stop() }
        let chunked = "Transfer-Encoding: chunked\r\n\r\n9\r\n123456789\r\n0\r\n\r\n"
        for (line, rest, status) in [
            ("GET /%zz", "\r\n", 400), ("GET /%FF", "\r\n", 400),
            ("PUT /", "Content-Length: 9\r\n\r\n", 413), ("PUT /", chunked, 413),
            ("PUT /", "Content-Length: 5\r\n\r\n12345", 503),
            ("GET /", "X: \(String(repeating: "x", count: 40_000))\r\n\r\n", 431),
            ("PUT /", "Content-Length: 4\r\n\r\n1234", 200),
        ] {
            #expect(exchange(server, line, rest).prefix(12) == "HTTP/1.1 \(status)")
        }
    }

    @Test func `a client that sends its request slowly loses its connection to a waiting client`()
        throws
    {
        let server = try serve { ($0.connectionsMax, $0.clientTimeout) = (1, .seconds(2)) }
        defer { server.stop() }
        let slow = RawClient(port: server.port)
        slow.send("GET / HTTP/1.1\r\nX: ")
        let waiting = RawClient(port: server.port)
        waiting.send("GET / HTTP/1.0\r\n\r\n")
        let sent = (0..<600).prefix { _ in slow.send("x") && !slow.closesSoon() }
        #expect(sent.count < 600)
        #expect(waiting.readToEnd().contains(" 200 "))
    }

    @Test func `unread responses beyond the limit disconnect the slowest client`() throws {
        // The body is larger than the kernel's socket buffers.
        let body = SharedBytes([UInt8](repeating: 1, count: 24 << 20))
        let server = try serve(
            { $0.unsentBytesMax = 50 << 20 },
            handler: { $1(HTTPResponse(status: 200, body: .bytes(body))) })
        defer { server.stop() }
        let clients = (0..<3).map { _ in
            let client = RawClient(port: server.port)
            client.send("GET / HTTP/1.0\r\n\r\n")
            _ = client.read(until: " 200 ")
            return client
        }
        #expect(clients.map { $0.countToEnd() > body.count - 4_096 } == [false, true, true])
    }

    @Test func `a handler that never responds causes a 503 response`() throws {
        let server = try serve({ $0.handlerTimeout = .milliseconds(50) }, handler: { _, _ in })
        defer { server.stop() }
        #expect(exchange(server, "GET /").hasPrefix("HTTP/1.1 503"))
    }

    @Test func `a request is cancelled after its client has disconnected, and not before`() throws {
        let cancellation = Mutex<RequestCancellation?>(nil)
        let server = try serve(handler: { request, _ in
            cancellation.withLock { $0 = request.cancellation }
        })
        defer { server.stop() }
        func isCancelled() -> Bool? { cancellation.withLock { $0?.isCancelled } }
        var client: RawClient? = RawClient(port: server.port)
        client?.send("GET / HTTP/1.1\r\nHost: h\r\n\r\n")
        for attempt in 0..<600 where attempt < 6 || isCancelled() == nil {
            _ = client?.closesSoon()
        }
        #expect(isCancelled() == false)
        client = nil
        let deadline = ContinuousClock.now + .seconds(60)
        while isCancelled() != true, ContinuousClock.now < deadline { sched_yield() }
        #expect(isCancelled() == true)
    }

    @Test func `a streamed body is sent as it is written, and stopping the server ends it`() throws
    {
        let writers = Mutex<[any HTTPBodyWriter]>([])
        let server = try serve(handler: { _, respond in
            let body = HTTPResponse.Body.stream { writer in
                writers.withLock { $0.append(writer) }
                writer.write(SharedBytes(utf8: "first"))
            }
            respond(HTTPResponse(status: 200, body: body))
        })
        let clients = (0..<2).map { _ in
            let client = RawClient(port: server.port)
            client.send("GET / HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n")
            #expect(client.read(until: "first").contains("first"))
            return client
        }
        let (finished, open) = writers.withLock { ($0[0], $0[1]) }
        #expect(finished.write(SharedBytes(utf8: "second")))
        finished.finish()
        #expect(clients[0].readToEnd().hasSuffix("second\r\n0\r\n\r\n"))
        server.stop()
        #expect(!open.write(SharedBytes(utf8: "late")))
    }

    @Test func `a port that is in use is reported`() throws {
        let server = try serve()
        defer { server.stop() }
        let error = #expect(throws: HTTPServer.StartError.self) {
            try HTTPServer(host: "127.0.0.1", port: server.port) { _, _ in }
        }
        #expect(error?.description.contains("Address already in use") == true)
    }
}

/// A blocking TCP client that can send malformed HTTP.
private final class RawClient {
    private let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)

    init(port: UInt16) {
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_port = port.bigEndian
        address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
        var timeout = timeval(tv_sec: 60, tv_usec: 0)
        _ = unsafe setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, 16)
        let generic = unsafe unsafeBitCast(address, to: sockaddr.self)
        #expect(unsafe connect(descriptor, [generic], 16) == 0)
    }

    deinit { close(descriptor) }

    @discardableResult
    func send(_ text: String) -> Bool {
        unsafe Glibc.send(descriptor, text, text.utf8.count, Int32(MSG_NOSIGNAL)) > 0
    }

    /// Returns whether the server responds or closes the connection within 100 ms.
    func closesSoon() -> Bool {
        var entry = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
        return unsafe poll(&entry, 1, 100) > 0
    }

    func readToEnd() -> String { read(until: "\0") }

    /// Discards the rest of the input, and returns its size.
    func countToEnd() -> Int {
        var (total, buffer) = (0, [UInt8](repeating: 0, count: 65_536))
        while case let count = unsafe recv(descriptor, &buffer, 65_536, 0), count > 0 {
            total += count
        }
        return total
    }

    func read(until marker: String) -> String {
        var text = ""
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while !text.contains(marker) {
            let count = unsafe recv(descriptor, &buffer, 4_096, 0)
            guard count > 0 else { break }
            text += String(decoding: buffer[..<count], as: UTF8.self)
        }
        return text
    }
}

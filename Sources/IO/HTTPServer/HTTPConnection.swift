internal import Bytes
internal import CMicroHTTP
internal import HTTP
internal import Model
internal import Platform
internal import Ports

/// One client connection. It collects a request, suspends the connection while the handler runs, and enforces the
/// deadlines. The library's own timeout is not enough, because every byte from the client restarts it.
@safe final class HTTPConnection {
    /// The legal transitions are:
    ///
    ///     readingHead → readingBody → handling → responding → sending or streaming → readingHead
    ///     readingHead → sending, readingBody → responding (the server rejects the request)
    ///     any state → closed
    private enum State {
        case readingHead
        case readingBody
        case handling
        /// The response is queued as soon as the library allows. The rest of the request's body is discarded.
        case responding(HTTPResponse)
        case sending
        case streaming(BufferedBodyWriter)
        case closed
    }

    /// How often the server checks whether the client of a running handler has disconnected. The library does not watch
    /// a suspended connection.
    private static let disconnectCheckInterval = Duration.milliseconds(250)

    // SAFETY: The library's connection is valid until `closed` is called, and is not used afterwards.
    private let handle: OpaquePointer
    private let daemon: HTTPDaemon
    private let countedDescriptor = CountedDescriptor()
    /// The renewed key and certificates that this connection's TLS session uses, or nil if the session uses the
    /// credentials with which libmicrohttpd was started.
    var credentials: RenewedCredentials?
    private var state = State.readingHead
    private var target = ""
    private var headers: [HTTPHeaderField] = []
    private var body: [UInt8] = []
    /// The bytes of the current request that count towards `bufferedBytesMax`.
    private var reservedBytes = 0
    /// The body of the current response. The library sends it without a copy, until `completed` or `closed` is called.
    private var responseBody = SharedBytes.empty
    /// The size of the response body that the library is sending.
    private(set) var unsentBytes = 0
    /// The time since which the connection has waited for its client to send a request or to read a response. It is nil
    /// while a handler or a stream is running, and after `disconnect`.
    private(set) var waitingSince: Instant?
    private var requestCount = 0
    private var isSuspended = false
    private var deadline: TimerID?

    init(_ handle: OpaquePointer, of daemon: HTTPDaemon) {
        unsafe self.handle = handle
        self.daemon = daemon
        startClientDeadline()
        daemon.loop.scheduleTimer(at: daemon.loop.now + .seconds(1)) { [weak self] in
            self?.disconnectIfAbandoned()
        }
    }

    /// Closes the connection if its client has closed the socket without completing a request. The library does not
    /// notice the end of the input if it arrives together with the last bytes, as it often does on an adopted socket.
    private func disconnectIfAbandoned() {
        switch state {
        case .readingHead, .readingBody:
            if unsafe chttpd_is_at_end_of_input(handle) != 0 { disconnect() }
        case .handling, .responding, .sending, .streaming, .closed: break
        }
    }

    static func from(_ owner: UnsafeMutableRawPointer?) -> HTTPConnection {
        unsafe Unmanaged<HTTPConnection>.fromOpaque(owner!).takeUnretainedValue()
    }

    private var peer: String {
        var text = [UInt8](repeating: 0, count: 64)
        unsafe chttpd_peer(handle, &text, 64)
        let address = String(decoding: text.prefix { $0 != 0 }, as: UTF8.self)
        // A node's listeners are dual-stack, and report an IPv4 client with an IPv4-mapped address.
        let isMapped = address.hasPrefix("::ffff:") && address.contains(".")
        return isMapped ? String(address.dropFirst("::ffff:".count)) : address
    }

    // MARK: Requests

    func began(target: String) { self.target = target }

    /// Handles the end of the headers, a part of the body, or the end of the request. Returns false to disconnect.
    func received(_ method: String, _ part: UnsafeRawBufferPointer) -> Bool {
        let isEnd = part.count == 0
        switch state {
        case .readingHead:
            state = .readingBody
            if let rejection = readHead() { return queue(rejection) }
        case .readingBody:
            if isEnd { return dispatch(method) }
            unsafe append(part)
        case .responding(let response): if isEnd { return queue(response) }
        case .sending, .streaming: break
        case .handling, .closed: return false
        }
        return true
    }

    /// Reads the headers. Returns a response if the request must be rejected before its body is read.
    private func readHead() -> HTTPResponse? {
        unsafe chttpd_headers(
            handle,
            { owner, name, value in
                let field = unsafe HTTPHeaderField(String(cString: name!), String(cString: value!))
                unsafe HTTPConnection.from(owner).headers.append(field)
            }, Unmanaged.passUnretained(self).toOpaque())
        if daemon.requiresClientCertificate, unsafe chttpd_is_peer_verified(handle) == 0 {
            return rejection(403, "This server requires a trusted client certificate.")
        }
        // The names are compared as bytes, because `HTTPRequest` has not yet limited their normalization cost.
        let field = headers.first { $0.name.lowercased().utf8.elementsEqual("content-length".utf8) }
        let length = field?.value ?? "0"
        return Int(length) ?? .max > daemon.limits.bodyBytesMax ? bodyTooLarge() : nil
    }

    private func append(_ part: UnsafeRawBufferPointer) {
        let limits = daemon.limits
        let isSmall =
            body.count + part.count <= limits.bufferedBytesMax / max(1, limits.connectionsMax)
        if part.count > limits.bodyBytesMax - body.count {
            state = .responding(bodyTooLarge())
        } else if !isSmall, part.count > limits.bufferedBytesMax - daemon.bufferedBytes {
            state = .responding(
                rejection(503, "The server has too many large requests. Retry later."))
        } else {
            unsafe body.append(contentsOf: part)
            reservedBytes += part.count
            daemon.bufferedBytes += part.count
            return
        }
        releaseBody()
    }

    private func dispatch(_ method: String) -> Bool {
        let request = HTTPRequest(
            method: method, target: target, headers: headers, body: SharedBytes(body), peer: peer)
        body = []
        guard let request else { return queue(rejection(400, "The URL or a header is malformed.")) }
        state = .handling
        suspend()
        let (connection, number) = (LoopBound(self, on: daemon.loop), requestCount)
        let cancellation = request.cancellation
        setDeadline(after: daemon.limits.handlerTimeout) {
            cancellation.cancel()
            $0.respond($0.rejection(503, "The request timed out."), toRequest: number)
        }
        cancelOnDisconnect(cancellation, ofRequest: number)
        daemon.handler(request) { response in
            connection.post { $0.respond(response, toRequest: number) }
        }
        return true
    }

    private func cancelOnDisconnect(_ cancellation: RequestCancellation, ofRequest number: Int) {
        daemon.loop.scheduleTimer(at: daemon.loop.now + Self.disconnectCheckInterval) {
            [weak self] in
            guard let self, case .handling = state, number == requestCount else { return }
            guard unsafe chttpd_has_peer_closed(handle) == 0 else { return cancellation.cancel() }
            cancelOnDisconnect(cancellation, ofRequest: number)
        }
    }

    // MARK: Responses

    private func bodyTooLarge() -> HTTPResponse {
        rejection(413, "The request body exceeds the limit of \(daemon.limits.bodyBytesMax) bytes.")
    }

    private func rejection(_ status: Int, _ cause: String) -> HTTPResponse {
        daemon.onRejected(peer, cause)
        return HTTPResponse(status: status, text: cause + "\n")
    }

    private func respond(_ response: HTTPResponse, toRequest number: Int) {
        guard case .handling = state, number == requestCount else { return }
        state = .responding(response)
        startClientDeadline()
        resume()
    }

    private func queue(_ response: HTTPResponse) -> Bool {
        let created: OpaquePointer?
        switch response.body {
        case .bytes(let bytes):
            // SAFETY: The storage of `SharedBytes` never moves, and `responseBody` retains it for the library.
            responseBody = bytes
            unsafe created = bytes.withUnsafeBytes {
                unsafe chttpd_make_response($0.baseAddress, $0.count)
            }
        case .stream: unsafe created = chttpd_make_streamed_response(daemon.server, handle)
        }
        guard let created = unsafe created else { return false }
        defer { unsafe chttpd_release(created) }
        let closing = daemon.limits.allowsKeepAlive ? [] : [HTTPHeaderField("Connection", "close")]
        for field in response.headers + closing
        where unsafe chttpd_add_header(created, field.name, field.value) == 0 {
            return queue(rejection(500, "The response has an invalid header."))
        }
        guard unsafe chttpd_queue(handle, UInt32(clamping: response.status), created) != 0 else {
            return false
        }
        state = .sending
        unsentBytes = response.bytes?.count ?? 0
        daemon.limitUnsentBytes(sparing: self)
        if case .stream(let start) = response.body { startStream(start) }
        return true
    }

    private func startStream(_ start: (any HTTPBodyWriter) -> Void) {
        cancelDeadline()
        let connection = LoopBound(self, on: daemon.loop)
        let writer = BufferedBodyWriter(bytesMax: daemon.limits.streamBytesMax) {
            connection.post { if case .streaming = $0.state { $0.resume() } }
        }
        state = .streaming(writer)
        start(writer)
    }

    /// Copies the next bytes of a streamed body. Returns their count, or one of the library's codes for the end.
    func read(into buffer: UnsafeMutableRawBufferPointer) -> Int {
        guard case .streaming(let writer) = state else { return CHTTPD_STREAM_FAILED }
        switch writer.take(atMost: buffer.count) {
        case .bytes(let bytes):
            unsafe buffer.copyBytes(from: bytes)
            if bytes.isEmpty { suspend() }
            return bytes.count
        case .finished: return CHTTPD_END_OF_STREAM
        case .failed: return CHTTPD_STREAM_FAILED
        }
    }

    // MARK: Lifecycle

    private func suspend() {
        guard !isSuspended else { return }
        isSuspended = true
        unsafe chttpd_suspend(handle)
    }

    func resume() {
        guard isSuspended else { return }
        isSuspended = false
        unsafe chttpd_resume(handle)
        daemon.scheduleRun(at: daemon.loop.now)
    }

    func completed() {
        endRequest()
        state = .readingHead
        startClientDeadline()
    }

    func closed() {
        endRequest()
        cancelDeadline()
        state = .closed
        daemon.connections[ObjectIdentifier(self)] = nil
    }

    private func endRequest() {
        if case .streaming(let writer) = state { writer.fail() }
        releaseBody()
        (headers, responseBody, unsentBytes) = ([], .empty, 0)
        requestCount += 1
    }

    private func releaseBody() {
        daemon.bufferedBytes -= reservedBytes
        reservedBytes = 0
        body = []
    }

    private func startClientDeadline() {
        setDeadline(after: daemon.limits.clientTimeout) { $0.disconnect() }
        waitingSince = daemon.loop.now
    }

    /// Shuts the socket down. The library then closes the connection and frees its response.
    func disconnect() {
        cancelDeadline()
        unsentBytes = 0
        unsafe chttpd_disconnect(handle)
    }

    private func setDeadline(after delay: Duration, _ expire: @escaping (HTTPConnection) -> Void) {
        cancelDeadline()
        deadline = daemon.loop.scheduleTimer(at: daemon.loop.now + delay) { [weak self] in
            self.map(expire)
        }
    }

    private func cancelDeadline() {
        waitingSince = nil
        if let deadline = deadline.take() { daemon.loop.cancelTimer(deadline) }
    }
}

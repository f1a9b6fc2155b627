public import Bytes
public import Ports

/// A function from a request to its response. It must not block. It calls `respond` once, at any time and on any
/// thread.
public typealias HTTPHandler =
    @Sendable (_ request: HTTPRequest, _ respond: @escaping @Sendable (HTTPResponse) -> Void) ->
    Void

/// An HTTP response with a complete or a streamed body.
public struct HTTPResponse: Sendable {
    public enum Body: Sendable {
        case bytes(SharedBytes)
        /// A body of unknown length. The server calls the function once, when the body can be written.
        case stream(@Sendable (any HTTPBodyWriter) -> Void)
    }

    public var status: Int
    public var headers: [HTTPHeaderField]
    public var body: Body

    public init(status: Int, headers: [HTTPHeaderField] = [], body: Body = .bytes(.empty)) {
        (self.status, self.headers, self.body) = (status, headers, body)
    }

    /// Creates a response with a body of UTF-8 text.
    public init(status: Int, text: String, contentType: String = "text/plain; charset=utf-8") {
        self.init(
            status: status, headers: [HTTPHeaderField("Content-Type", contentType)],
            body: .bytes(SharedBytes(utf8: text)))
    }

    /// The complete body, or nil if it is streamed.
    public var bytes: SharedBytes? {
        guard case .bytes(let bytes) = body else { return nil }
        return bytes
    }
}

/// The destination of a streamed response body. Its methods are thread-safe and do not block.
public protocol HTTPBodyWriter: AnyObject, Sendable {
    /// Appends bytes to the body. Returns false if the stream has ended, for example because the client disconnected
    /// or read so slowly that the server's buffer is full. A disconnect is detected only after a write.
    @discardableResult
    func write(_ bytes: SharedBytes) -> Bool

    /// Ends the body. The connection stays open until this method is called or a write fails.
    func finish()
}

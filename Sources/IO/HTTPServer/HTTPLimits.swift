/// The limits that protect an HTTP server from its clients. `HTTPServer.md` lists the effect of each limit.
public struct HTTPLimits: Hashable, Sendable {
    public var connectionsMax = 1_024
    /// The approximate maximum size in bytes of the request line and the headers.
    public var headerBytesMax = 32 << 10
    public var bodyBytesMax = 4 << 20
    /// The maximum total size in bytes of the bodies of all current requests. A body that is smaller than one
    /// connection's share of this limit is always accepted.
    public var bufferedBytesMax = 64 << 20
    /// The maximum total size in bytes of the responses that clients have not yet read. The newest response is kept
    /// even if it exceeds the limit.
    public var unsentBytesMax = 256 << 20
    /// The maximum number of unsent bytes of one streamed response.
    public var streamBytesMax = 4 << 20
    /// The time that a client has to send a whole request, and to read a whole response that is not streamed.
    public var clientTimeout = Duration.seconds(30)
    public var handlerTimeout = Duration.seconds(120)
    /// Whether a connection may carry more than one request.
    public var allowsKeepAlive = true

    public init() {}

    /// Lowers the limits so that the server's buffers use at most about half of `memoryBytes`.
    public mutating func fit(into memoryBytes: Int) {
        let share = memoryBytes / 8
        headerBytesMax = min(headerBytesMax, max(16 << 10, share / 128))
        connectionsMax = min(connectionsMax, max(16, share / headerBytesMax))
        bodyBytesMax = min(bodyBytesMax, share)
        bufferedBytesMax = min(bufferedBytesMax, share)
        unsentBytesMax = min(unsentBytesMax, share)
        streamBytesMax = min(streamBytesMax, share)
    }
}

internal import Bytes
internal import Model
public import Wire

/// A request that has not been encoded yet. It is encoded once the peer's API versions are known.
public struct OutgoingRequest: Sendable {
    public let apiKey: ApiKey
    /// The API versions in which this request can be encoded.
    let versions: ClosedRange<Int16>
    /// Whether the server responds to this request. It is false only for a Produce request with acks=0.
    let expectsResponse: Bool
    /// The response timeout for a request whose response the server may delay. If nil, `request.timeout.ms` applies.
    let responseTimeout: Duration?
    private let message: any RequestMessage
    private let sizeHint: Int

    public init<M: RequestMessage>(
        _ message: M, versions: ClosedRange<Int16> = M.validVersions, expectsResponse: Bool = true,
        responseTimeout: Duration? = nil, sizeHint: Int = 256
    ) {
        apiKey = M.apiKey
        self.versions = versions.clamped(to: M.validVersions)
        self.expectsResponse = expectsResponse
        self.responseTimeout = responseTimeout
        self.message = message
        self.sizeHint = sizeHint
    }

    /// False if the request must not be sent again after an attempt with an unknown outcome. Each CreateDelegationToken
    /// request creates another token.
    var isSafeToResend: Bool { apiKey != .createDelegationToken }

    /// Encodes the request as a frame: length prefix, header and body.
    func frame(
        version: Int16, correlationID: Int32, clientID: Identifier
    ) throws(EncodeError) -> SharedBytes {
        var header = RequestHeader()
        header.requestApiKey = apiKey.rawValue
        header.requestApiVersion = version
        header.correlationID = correlationID
        header.clientID = clientID
        var writer = ByteWriter(capacity: sizeHint + 128)
        writer.int32(0)
        try header.encode(to: &writer, version: apiKey.requestHeaderVersion(version))
        try message.encode(to: &writer, version: version)
        guard let length = Int32(exactly: writer.count - 4) else { throw .tooLarge(writer.count) }
        writer.overwrite(length, at: 0)
        return writer.finish()
    }

    /// Returns the request message, for tests.
    public func message<M: RequestMessage>(as type: M.Type = M.self) -> M? { message as? M }
}

public import Bytes
public import Model

extension RequestHeader {
    /// The request's API key.
    public var apiKey: ApiKey { ApiKey(rawValue: requestApiKey) }

    /// Decodes the header at the start of a request frame, after the length prefix. The leading API key and version
    /// determine the header version. Unknown APIs are decoded with the non-flexible header.
    public init(request reader: inout ByteReader) throws(DecodeError) {
        var ahead = reader
        let key = ApiKey(rawValue: try ahead.int16())
        let version = try ahead.int16()
        let bodyBudget = reader.elementBudget
        reader.elementBudget = Self.taggedFieldsMax
        try self.init(from: &reader, version: key.requestHeaderVersion(version))
        reader.elementBudget = bodyBudget
    }

    /// The maximum number of tagged fields in a request header. Kafka defines none. The limit is needed because a
    /// decoded header stays in memory until its request completes, but only its encoded size counts against the request
    /// memory budget.
    public static var taggedFieldsMax: Int { 64 }
}

/// Encodes a request frame: int32 length, header and body.
public func encodeRequest<M: RequestMessage>(
    _ message: M, version: Int16, correlationID: Int32, clientID: Identifier?
) throws(EncodeError) -> SharedBytes {
    var header = RequestHeader()
    header.requestApiKey = M.apiKey.rawValue
    header.requestApiVersion = version
    header.correlationID = correlationID
    header.clientID = clientID
    var writer = ByteWriter(capacity: 512)
    writer.int32(0)
    try header.encode(to: &writer, version: M.apiKey.requestHeaderVersion(version))
    try message.encode(to: &writer, version: version)
    try writer.patchLength()
    return writer.finish()
}

/// Encodes a response frame: int32 length, header and body.
public func encodeResponse<M: ResponseMessage>(
    _ message: M, version: Int16, correlationID: Int32, capacity: Int = 512
) throws(EncodeError) -> SharedBytes {
    var header = ResponseHeader()
    header.correlationID = correlationID
    var writer = ByteWriter(capacity: capacity)
    writer.int32(0)
    try header.encode(to: &writer, version: M.apiKey.responseHeaderVersion(version))
    try message.encode(to: &writer, version: version)
    try writer.patchLength()
    return writer.finish()
}

/// The result of encoding a response within a memory limit.
public enum BoundedEncodingResult: Sendable {
    /// The complete frame.
    case frame(SharedBytes)
    /// The response frame was too large to keep in memory, so only its exact size in bytes is returned.
    case measured(Int)
    /// The frame exceeds the size limit.
    case tooLarge
}

/// Encodes a small response, or measures a large one without allocating memory for it.
///
/// - Parameters:
///   - retainedMax: The approximate size in bytes up to which the frame is returned.
///   - sizeMax: The size in bytes above which measuring stops.
public func encodeOrMeasureResponse<M: ResponseMessage>(
    _ message: M, version: Int16, correlationID: Int32, retainedMax: Int, sizeMax: Int
) throws(EncodeError) -> BoundedEncodingResult {
    var header = ResponseHeader()
    header.correlationID = correlationID
    var writer = ByteWriter(capacity: 512)
    writer.retainedMax = retainedMax
    writer.measuredMax = sizeMax
    writer.int32(0)
    do throws(EncodeError) {
        try header.encode(to: &writer, version: M.apiKey.responseHeaderVersion(version))
        try message.encode(to: &writer, version: version)
    } catch {
        guard case .tooLarge = error else { throw error }
        return .tooLarge
    }
    guard writer.measuredCount <= sizeMax else { return .tooLarge }
    guard writer.discardedCount == 0 else { return .measured(writer.measuredCount) }
    try writer.patchLength()
    return .frame(writer.finish())
}

/// Decodes the response frame, without its length prefix, for a request sent at `version`. Trailing bytes are ignored,
/// as in Kafka's clients.
public func decodeResponse<M: ResponseMessage>(
    _ type: M.Type = M.self, version: Int16, from frame: SharedBytes
) throws(DecodeError) -> (correlationID: Int32, message: M) {
    var reader = ByteReader(frame)
    let header = try ResponseHeader(
        from: &reader, version: M.apiKey.responseHeaderVersion(version))
    return (header.correlationID, try M(from: &reader, version: version))
}

extension ByteWriter {
    /// Overwrites the first four bytes with the length of the rest of the buffer.
    mutating func patchLength() throws(EncodeError) {
        guard let length = Int32(exactly: count - 4) else { throw .tooLarge(count) }
        overwrite(length, at: 0)
    }
}

public import Bytes
internal import Model
internal import Wire

extension ApiVersionsResponse {
    /// Decodes the ApiVersions response frame, without its length prefix, at the start of a connection.
    ///
    /// A broker that does not support the requested version responds in version 0, with UNSUPPORTED_VERSION and its
    /// supported versions (KIP-511). The error code has the same position in all versions, so it determines the version
    /// used to decode the rest.
    public static func negotiated(
        version: Int16, from frame: SharedBytes
    ) throws(DecodeError) -> (correlationID: Int32, message: ApiVersionsResponse) {
        var reader = ByteReader(frame)
        _ = try reader.int32()
        let error = ErrorCode(rawValue: try reader.int16())
        let actual = error == .unsupportedVersion ? 0 : version
        return try decodeResponse(version: actual, from: frame)
    }
}

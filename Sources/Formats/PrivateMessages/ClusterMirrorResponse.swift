public import InternalRecords
public import Model
public import Wire

/// The response to a command that describes or changes cluster mirrors.
public protocol ClusterMirrorResponse: ResponseMessage {
    var errorCode: ErrorCode { get set }
    var errorMessage: String? { get set }
    var result: ClusterMirrorResult { get set }
}

extension DescribeClusterMirrorsResponse: ClusterMirrorResponse {}
extension AlterClusterMirrorResponse: ClusterMirrorResponse {}

extension ClusterMirrorResponse {
    /// Creates a response whose error is the error of `result`.
    public init(reporting result: ClusterMirrorResult) {
        self.init()
        self.result = result
        errorCode = ErrorCode(rawValue: result.code)
        errorMessage = errorCode == .none ? nil : result.message
    }
}

internal import Bytes
internal import ClientCore
package import InternalRecords
internal import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Sends a command that describes or changes cluster mirrors to any broker, and returns the result.
    ///
    /// - Throws: `rejected` with UNSUPPORTED_VERSION if the broker does not support cluster mirrors, as with Apache
    ///   Kafka.
    package func execute(_ command: ClusterMirrorCommand) async throws(ClientError)
        -> ClusterMirrorResult
    {
        let field = command.field()
        return try await retrying("executing a command about cluster mirrors") {
            limit throws(ClientError) -> ClusterMirrorResult in
            var request = DescribeClusterRequest()
            request.unknownTaggedFields = [field]
            let response = try await send(request, within: limit)
            let result: ClusterMirrorResult?
            do throws(DecodeError) {
                result = try ClusterMirrorResult(in: response.message.unknownTaggedFields)
            } catch {
                throw .malformedResponse(api: "DescribeCluster", error)
            }
            guard let result else {
                throw .rejected(
                    .unsupportedVersion,
                    message: "The broker does not support cluster mirrors. The destination of a "
                        + "mirror must run Martlet. Pass the destination to --bootstrap-server.")
            }
            try ErrorCode(rawValue: result.code).check(result.message)
            return result
        }
    }
}

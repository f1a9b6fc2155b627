internal import ClientCore
package import InternalRecords
internal import Model
internal import PrivateMessages
internal import Wire

extension Admin {
    /// Sends a command that describes or changes cluster mirrors to any broker, and returns the result.
    ///
    /// - Throws: `rejected` with UNSUPPORTED_VERSION if the broker does not support cluster mirrors, as with Apache
    ///   Kafka.
    package func execute(_ command: ClusterMirrorCommand) async throws(ClientError)
        -> ClusterMirrorResult
    {
        let requirement =
            "The destination of a mirror must run Martlet. Pass the destination to --bootstrap-server."
        return try await retrying("executing a command about cluster mirrors") {
            limit throws(ClientError) -> ClusterMirrorResult in
            let response: any ClusterMirrorResponse
            if command.actionCode == ClusterMirrorAction.describe.rawValue {
                let request = DescribeClusterMirrorsRequest(mirrorName: command.mirrorName)
                response = try await sendPrivate(request, within: limit, requirement: requirement)
            } else {
                let request = AlterClusterMirrorRequest(command: command)
                response = try await sendPrivate(request, within: limit, requirement: requirement)
            }
            try response.errorCode.check(response.errorMessage)
            return response.result
        }
    }
}

package import ClientCore
internal import Model
package import Wire

extension Admin {
    /// Sends a request of a private API, and returns its response. The caller must check the response's error code.
    ///
    /// - Parameter requirement: The sentences that state what the operation requires and what to do.
    /// - Throws: `rejected` with UNSUPPORTED_VERSION and `requirement` if the node does not offer the API.
    package func sendPrivate<Request: RequestMessage>(
        _ request: Request, to destination: RequestDestination = .any,
        within limit: Duration? = nil, requirement: String
    ) async throws(ClientError) -> Request.Response {
        do {
            return try await send(request, to: destination, within: limit).message
        } catch .unsupportedVersion(let api, let peer) {
            let cause =
                Request.apiKey.descriptor?.isForwarded == true
                ? "that node or the active controller runs" : "that node runs"
            throw .rejected(
                .unsupportedVersion,
                message: "\(peer) does not support \(api), because \(cause) Apache Kafka or an "
                    + "older version of Martlet. \(requirement)")
        } catch {
            throw error
        }
    }
}

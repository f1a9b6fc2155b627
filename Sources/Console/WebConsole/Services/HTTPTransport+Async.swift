internal import Ports

extension HTTPTransport {
    /// Sends a request and waits for its response.
    func response(to request: HTTPClientRequest) async throws(HTTPClientError) -> HTTPClientResponse
    {
        let result = await withCheckedContinuation { continuation in
            send(request) { continuation.resume(returning: $0) }
        }
        return try result.get()
    }
}

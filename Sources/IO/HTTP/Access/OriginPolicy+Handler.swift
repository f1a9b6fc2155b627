internal import Ports

extension OriginPolicy {
    /// Returns a handler that applies this policy to all requests of an API. The handler also responds to CORS
    /// preflight requests, and adds the CORS headers to all responses.
    ///
    /// - Parameter render: Returns the response for a rejection, in the error format of the service.
    public func protecting(
        _ handler: @escaping HTTPHandler, audit: AuditLog,
        render: @escaping @Sendable (HTTPRejection) -> HTTPResponse
    ) -> HTTPHandler {
        { request, respond in
            do throws(HTTPRejection) {
                try checkHost(of: request)
                try checkOrigin(of: request)
            } catch {
                audit.requestRejected(request, error)
                return respond(render(error))
            }
            let headers = crossOriginHeaders(for: request)
            guard request.method != "OPTIONS" else {
                return respond(HTTPResponse(status: 204, headers: headers))
            }
            handler(request) {
                respond(
                    HTTPResponse(status: $0.status, headers: $0.headers + headers, body: $0.body))
            }
        }
    }
}

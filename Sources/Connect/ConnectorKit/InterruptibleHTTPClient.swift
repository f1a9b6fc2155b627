package import ConnectAPI
package import HTTPClient
internal import Platform
package import Ports

/// A blocking HTTP client for the thread of a connector or a task.
package struct InterruptibleHTTPClient {
    package static let remedy = "Check the URL, the network and the TLS settings."

    private let client: CurlHTTPClient
    private let interruption: Interruption

    /// - Parameter needsBodies: If false, a request succeeds even if the response body is too large, slow or truncated.
    package init(interruption: Interruption, needsBodies: Bool = true) {
        self.interruption = interruption
        client = CurlHTTPClient(concurrencyMax: 1, needsBodies: needsBodies)
    }

    /// Performs a request and returns its response. Returns nil as soon as an interruption is requested, in which
    /// case the request continues in the background until it ends.
    package func performUnlessInterrupted(
        _ request: HTTPClientRequest, via proxy: HTTPProxy = .fromEnvironment
    ) throws(HTTPClientError)
        -> HTTPClientResponse?
    {
        guard !interruption.isRequested else { return nil }
        let outcome = ConditionMonitor<Result<HTTPClientResponse?, HTTPClientError>?>(nil)
        client.send(request, via: proxy) { result in
            outcome.changeAndWakeAll { $0 = result.map(Optional.some) }
        }
        let cancel: @Sendable () -> Void = { outcome.changeAndWakeAll { $0 = $0 ?? .success(nil) } }
        return try interruption.withHandler(cancel, during: { outcome.wait { $0 } }).get()
    }

    /// Performs a cleanup request, which an interruption does not cancel. The request must have a short timeout.
    package func performDuringShutdown(
        _ request: HTTPClientRequest, via proxy: HTTPProxy = .fromEnvironment
    ) throws(HTTPClientError)
        -> HTTPClientResponse
    {
        try client.perform(request, via: proxy)
    }
}

package import ConnectAPI
internal import HTTPClient
internal import Platform
package import Ports

/// A blocking HTTP client for the thread of a connector or a task.
package struct InterruptibleHTTPClient {
    /// The advice for a request that received no response.
    package static let remedy = "Check the URL, the network and the TLS settings."

    private let client: CurlHTTPClient
    private let interruption: Interruption

    /// - Parameter needsBodies: If false, a response counts even if its body is too large, too slow or cut off.
    package init(interruption: Interruption, needsBodies: Bool = true) {
        self.interruption = interruption
        client = CurlHTTPClient(concurrencyMax: 1, needsBodies: needsBodies)
    }

    /// Performs a request and returns its response, whatever the status.
    ///
    /// After an interruption, the method throws at once, and the request continues in the background until it ends.
    ///
    /// - Parameter server: the name of the server in error messages. A URL may contain secrets.
    package func perform(_ request: HTTPClientRequest, to server: String) throws(ConnectError)
        -> HTTPClientResponse
    {
        let response: HTTPClientResponse?
        do { response = try performUnlessInterrupted(request) } catch {
            throw ConnectError(
                error.isRetriable ? .retriable : .failed,
                "The request to \(server) failed: \(error).", remedy: Self.remedy)
        }
        guard let response else { throw .interrupted }
        return response
    }

    /// Performs a request and returns its response. Returns nil as soon as an interruption is requested.
    package func performUnlessInterrupted(_ request: HTTPClientRequest) throws(HTTPClientError)
        -> HTTPClientResponse?
    {
        guard !interruption.isRequested else { return nil }
        let outcome = ConditionMonitor<Result<HTTPClientResponse?, HTTPClientError>?>(nil)
        client.send(request) { result in outcome.changeAndWakeAll { $0 = result.map(Optional.some) }
        }
        let cancel: @Sendable () -> Void = { outcome.changeAndWakeAll { $0 = $0 ?? .success(nil) } }
        return try interruption.withHandler(cancel, during: { outcome.wait { $0 } }).get()
    }

    /// Performs a request even after an interruption, to release a resource. It needs a short timeout.
    package func performDuringShutdown(_ request: HTTPClientRequest) throws(HTTPClientError)
        -> HTTPClientResponse
    {
        try client.perform(request)
    }
}

extension String {
    /// Whether the text starts with `http://` or `https://` and has a host.
    package var isHTTPURL: Bool {
        ["http://", "https://"].contains {
            lowercased().hasPrefix($0) && (dropFirst($0.count).first ?? "/") != "/"
        }
    }
}

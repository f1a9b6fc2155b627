internal import Bytes
internal import Model
internal import Ports
internal import TextFormats

/// The API route for the state of the cluster's backup, which a `martlet backup run` process reports.
extension APICall {
    func describeBackup() async throws -> JSONValue {
        guard let url = settings.backupURL else { return object(["backup": JSONValue.null]) }
        try requireClusterPermission(.describeConfigs, in: try await view.topology.value())
        var request = HTTPClientRequest(url: url + (url.hasSuffix("/") ? "" : "/") + "status")
        (request.tls, request.connectTimeout, request.timeout) = (
            settings.serviceTLS, .seconds(3), .seconds(5)
        )
        let response: HTTPClientResponse
        do { response = try await http.response(to: request) } catch {
            throw APIError(.unavailable, "The backup process does not respond: \(error)")
        }
        guard response.isSuccess, let status = JSONValue(bytes: response.body),
            status["ageMs"] != nil
        else {
            throw APIError(.unavailable, "console.backup.url is not the HTTP listener of a backup.")
        }
        return object(["backup": status])
    }
}

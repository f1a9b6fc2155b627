internal import Bytes
internal import ConnectAPI
internal import IcebergFormat
internal import Ports
internal import TextFormats

/// A response of a REST catalog or of its token endpoint.
struct RESTResponse {
    private static let messageLengthMax = 1_000

    let http: HTTPClientResponse
    /// The method and the URL of the request.
    let request: String
    /// The secrets that the request contained. A server may quote them in an error message.
    var secrets: [String] = []

    var status: Int { http.status }

    /// Returns the body of a successful response, and throws the error of any other response.
    func json() throws(ConnectError) -> JSONValue {
        guard http.isSuccess else { throw error }
        guard let body = parsedBody, body.members != nil else { throw malformed("is not JSON") }
        return body
    }

    func metadata(in body: JSONValue) throws(ConnectError) -> TableMetadata {
        guard let json = body["metadata"] else { throw malformed("has no table metadata") }
        do { return try TableMetadata(json: json) } catch {
            throw ConnectError(.failed, "The response to \(request) cannot be used. \(error)")
        }
    }

    /// Returns this response, unless it is a 404 without Iceberg's error body. Such a response may come from a proxy,
    /// so it does not prove that a table is missing.
    func rejectingForeignNotFound() throws(ConnectError) -> RESTResponse {
        guard status == 404, parsedBody?["error"]?.members == nil else { return self }
        throw malformed("has the status 404, but not the error body of an Iceberg catalog")
    }

    /// The error for a status that is not a success, with the server's explanation.
    var error: ConnectError {
        let isRetriable = [408, 409, 429].contains(status) || (status >= 500 && status != 501)
        let remedy: String? =
            switch status {
            case 401, 419:
                "Check iceberg.catalog.credential, iceberg.catalog.token or the SigV4 settings."
            case 403: "Check the connector's credentials, and grant it access to the table."
            case 300..<400, 404: "Check iceberg.catalog.uri and iceberg.catalog.warehouse."
            case 500...: "Check the catalog's health and its log."
            default: nil
            }
        let explanation = serverMessage.map { " The server's message is: \($0)" } ?? ""
        return ConnectError(
            isRetriable ? .retriable : .failed,
            "The catalog returned HTTP \(status) for \(request).\(explanation)", remedy: remedy)
    }

    /// The error is retriable, because a proxy may have replaced the response.
    func malformed(_ problem: String) -> ConnectError {
        ConnectError(
            .retriable, "The response to \(request) \(problem).",
            remedy: "Check that iceberg.catalog.uri is the URL of an Iceberg REST catalog.")
    }

    private var parsedBody: JSONValue? {
        guard let text = http.body.utf8 else { return nil }
        // The parser's error is dropped, because it may quote credentials in the body.
        do { return try JSONValue(parsing: text, options: TableMetadata.parseOptions) } catch {
            return nil
        }
    }

    /// The message in the error formats of Iceberg, OAuth and AWS, without secrets and control characters.
    private var serverMessage: String? {
        guard let body = parsedBody else { return nil }
        let fields = [
            body["error"]?["type"], body["error"]?["message"], body["error"],
            body["error_description"], body["message"],
        ]
        var text = Array(fields.compactMap { $0?.string }.joined(separator: ": ").utf8)
        for secret in secrets where !secret.isEmpty {
            text.replace(Array(secret.utf8), with: Array("[hidden]".utf8))
        }
        let shown = text.prefix(Self.messageLengthMax).map { $0 < 0x20 ? UInt8(ascii: " ") : $0 }
        return shown.isEmpty ? nil : String(decoding: shown, as: UTF8.self)
    }
}

extension JSONValue {
    /// Returns the string entries of the object in the member `name`.
    func properties(_ name: String) -> [String: String] {
        var properties: [String: String] = [:]
        for member in self[name]?.members ?? [] { properties[member.name] = member.value.string }
        return properties
    }
}

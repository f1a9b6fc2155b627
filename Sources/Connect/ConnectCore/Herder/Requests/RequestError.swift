public import HTTP
internal import TextFormats

/// The failure of a REST request or of an operation of the herder.
public struct RequestError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The HTTP status.
    public let status: Int
    public let description: String
    /// The URL of the worker that can handle the request, if this worker cannot.
    public let forwardURL: String?

    public init(_ status: Int, _ message: String, forwardURL: String? = nil) {
        (self.status, description, self.forwardURL) = (status, message, forwardURL)
    }

    public static func unknownConnector(_ name: String) -> RequestError {
        RequestError(404, "Connector \(name) not found")
    }

    /// Returns the error for an operation on Kafka that failed.
    public static func failed(_ operation: String, _ cause: some Error) -> RequestError {
        RequestError(500, "The worker could not \(operation): \(cause)")
    }

    /// The error in the format of Kafka Connect's REST API.
    public var response: HTTPResponse {
        let body = JSONValue(fields: [
            "error_code": .integer(status), "message": .string(description),
        ])
        return HTTPResponse(status: status, text: body.text(), contentType: "application/json")
    }
}

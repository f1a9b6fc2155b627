internal import ClientRuntime
internal import HTTP
internal import Model
internal import Ports

/// A failed request to the console's API. docs/console-api.md lists the codes.
struct APIError: Error {
    enum Code: String {
        case invalidRequest = "invalid_request"
        case loginRequired = "login_required"
        case loginFailed = "login_failed"
        case forbidden
        case readOnly = "read_only"
        case csrf
        case hostNotAllowed = "host_not_allowed"
        case notFound = "not_found"
        case notConfigured = "not_configured"
        case methodNotAllowed = "method_not_allowed"
        case conflict
        case confirmationRequired = "confirmation_required"
        case rateLimited = "rate_limited"
        case unavailable

        var status: Int {
            switch self {
            case .invalidRequest: 400
            case .loginRequired, .loginFailed: 401
            case .forbidden, .readOnly, .csrf, .hostNotAllowed: 403
            case .notFound, .notConfigured: 404
            case .methodNotAllowed: 405
            case .conflict: 409
            case .confirmationRequired: 428
            case .rateLimited: 429
            case .unavailable: 503
            }
        }
    }

    /// The type of the resource to which each authorization error refers.
    private static let deniedResources: [ErrorCode: String] = [
        .topicAuthorizationFailed: "topic", .groupAuthorizationFailed: "group",
        .clusterAuthorizationFailed: "cluster",
        .transactionalIdAuthorizationFailed: "transactional ID",
    ]

    let code: Code
    let message: String
    /// The text that the parameter `confirm` must contain, for the error `confirmation_required`.
    var expected: String?
    var retryAfter: Duration?

    init(_ code: Code, _ message: String, expected: String? = nil, retryAfter: Duration? = nil) {
        (self.code, self.message) = (code, message)
        (self.expected, self.retryAfter) = (expected, retryAfter)
    }

    /// Classifies any error that a route throws.
    init(_ error: any Error) {
        switch error {
        case let error as APIError: self = error
        case let rejection as HTTPRejection: self.init(rejection: rejection)
        case let error as ClientError:
            if case .rejected(let code, let message) = error,
                let resource = Self.deniedResources[code]
            {
                // A broker's standard message adds nothing to the first sentence.
                let detail = message.flatMap {
                    $0.lowercased().contains("authorization failed") ? nil : $0
                }
                self.init(
                    .forbidden,
                    "Your ACLs do not allow this operation on the \(resource)."
                        + (detail.map { " " + Self.formattedAsSentence($0) } ?? ""))
            } else {
                self.init(Self.apiErrorCode(of: error), Self.formattedAsSentence("\(error)"))
            }
        default: self.init(.unavailable, Self.formattedAsSentence("\(error)"))
        }
    }

    init(rejection: HTTPRejection) {
        switch rejection.reason {
        case .foreignHost: self.init(.hostNotAllowed, rejection.message)
        case .foreignOrigin: self.init(.csrf, rejection.message)
        case .unauthenticated: self.init(.loginFailed, rejection.message)
        case .tooManyFailedLogins(let delay):
            self.init(.rateLimited, rejection.message, retryAfter: delay)
        case .unavailable: self.init(.unavailable, rejection.message)
        }
    }

    private static func apiErrorCode(of error: ClientError) -> Code {
        switch error {
        case .authenticationFailed: .loginRequired
        case .unknownPartition: .notFound
        case .recordTooLarge, .encodingFailed, .unsupportedVersion: .invalidRequest
        case .rejected(let code, _):
            switch code {
            case .unknownTopicOrPartition, .groupIdNotFound, .transactionalIdNotFound,
                .resourceNotFound:
                .notFound
            case .topicAlreadyExists, .nonEmptyGroup, .unknownMemberId: .conflict
            default: error.isRetriable ? .unavailable : .invalidRequest
            }
        default: .unavailable
        }
    }

    private static func formattedAsSentence(_ text: String) -> String {
        text.prefix(1).uppercased() + text.dropFirst() + (text.hasSuffix(".") ? "" : ".")
    }

    var response: HTTPResponse {
        let body = object(["code": code.rawValue, "message": message, "expected": expected])
        var response = HTTPResponse(json: ["error": body])
        response.status = code.status
        if let retryAfter {
            let seconds = (retryAfter.inMilliseconds + 999) / 1000
            response.headers.append(HTTPHeaderField("Retry-After", String(seconds)))
        }
        return response
    }
}

internal import Model
public import Ports

/// The reason why a request may not reach its handler. Each service renders the rejection in its own error format.
public struct HTTPRejection: Error, Hashable, Sendable {
    public enum Reason: Hashable, Sendable {
        case foreignHost
        case foreignOrigin
        /// The credentials are missing or wrong. `realm` is the realm of the Basic challenge.
        case unauthenticated(realm: String)
        case tooManyFailedLogins(retryAfter: Duration)
        /// The credentials could not be verified.
        case unavailable
    }

    public let reason: Reason
    /// The message for the client, as complete sentences.
    public let message: String

    init(_ reason: Reason, _ message: String) { (self.reason, self.message) = (reason, message) }

    /// Returns the rejection of a login that `LoginThrottle` does not admit.
    public static func tooManyFailedLogins(retryAfter: Duration) -> HTTPRejection {
        HTTPRejection(
            .tooManyFailedLogins(retryAfter: retryAfter),
            "There were too many failed logins. Try again in a minute.")
    }

    /// The HTTP status of the response.
    public var status: Int {
        switch reason {
        case .unauthenticated: 401
        case .foreignHost, .foreignOrigin: 403
        case .tooManyFailedLogins: 429
        case .unavailable: 503
        }
    }

    /// The headers that the status requires.
    public var headers: [HTTPHeaderField] {
        switch reason {
        case .unauthenticated(let realm):
            [HTTPHeaderField("WWW-Authenticate", "Basic realm=\"\(realm)\"")]
        case .tooManyFailedLogins(let delay):
            [HTTPHeaderField("Retry-After", String((delay.inMilliseconds + 999) / 1000))]
        case .foreignHost, .foreignOrigin, .unavailable: []
        }
    }
}

internal import Bytes
internal import Cryptography
internal import Model

/// Checks that the response of an OpenID Connect provider arrives in the same browser that started the login. The type
/// performs no I/O.
///
/// The browser keeps a random value (the *ticket*) in a cookie. The console derives the login's secrets from the ticket
/// and a secret key, so it needs no table of logins in progress. Anonymous clients could fill such a table, and thereby
/// evict the logins of other users.
struct OpenIDAttempts {
    /// The time that a user has to log in at the provider.
    static let lifetime = Duration.minutes(10)
    /// The number of completed logins that the console remembers in order to reject replays. For an older login, the
    /// console relies on the provider, which must accept each authorization code only once (RFC 6749 §4.1.2).
    static let completedMax = 1_024

    /// The secrets of one login.
    struct Attempt: Equatable {
        /// The value of the cookie that identifies this login attempt in the user's browser. The value has the form
        /// `EXPIRY.RANDOM`.
        let ticket: String
        let state: String
        let nonce: String
        /// The PKCE code verifier and its S256 challenge (RFC 7636 §4).
        let codeVerifier: String
        let codeChallenge: String
    }

    private let key: SharedBytes
    /// The OAuth `state` parameters of the completed logins, oldest first.
    private var completed: [String] = []

    init(key: String) { self.key = SharedBytes(utf8: key) }

    /// Starts a login. `random` must be unpredictable.
    func begin(random: String, now: Timestamp) throws -> Attempt {
        try attempt(ticket: "\(now.rawValue + Self.lifetime.inMilliseconds).\(random)")
    }

    /// Returns the login attempt that the browser has started, after the identity provider has redirected the browser
    /// back.
    ///
    /// - Parameter ticket: The value from the browser's cookie that identifies the attempt.
    /// - Parameter state: The OAuth parameter `state` from the provider's response.
    /// - Throws: `login_failed` if `state` does not match `ticket`, or if the attempt has expired or is already
    ///   complete.
    func resume(ticket: String?, state: String, now: Timestamp) throws -> Attempt {
        let attempt = try attempt(ticket: ticket ?? "")
        guard SharedBytes(utf8: state).constantTimeEquals(SharedBytes(utf8: attempt.state)),
            let expiry = Int64(attempt.ticket.prefix { $0 != "." }), now.rawValue < expiry,
            !completed.contains(state)
        else { throw Self.unknownAttempt }
        return attempt
    }

    /// Records that the provider has issued valid tokens for a login.
    ///
    /// - Throws: `login_failed` if a concurrent request has completed the same login.
    mutating func complete(_ attempt: Attempt) throws(APIError) {
        guard !completed.contains(attempt.state) else { throw Self.unknownAttempt }
        if completed.count == Self.completedMax { completed.removeFirst() }
        completed.append(attempt.state)
    }

    private static let unknownAttempt = APIError(
        .loginFailed,
        "This login has expired, was already used, or was started in another browser or at another address. "
            + "Log in again.")

    private func attempt(ticket: String) throws(CryptographyError) -> Attempt {
        func secret(_ purpose: String) throws(CryptographyError) -> String {
            try SHA256.hmac(SharedBytes(utf8: "\(purpose) \(ticket)"), key: key).base64URL
        }
        let verifier = try secret("verifier")
        return Attempt(
            ticket: ticket, state: try secret("state"), nonce: try secret("nonce"),
            codeVerifier: verifier,
            codeChallenge: try SHA256.hash(SharedBytes(utf8: verifier)).base64URL)
    }
}

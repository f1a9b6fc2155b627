public import Bytes
public import Model
public import SASL

/// The source of the keys that verify OAuth tokens: a file or an HTTP endpoint. It is thread-safe.
public protocol JWKSSource: Sendable {
    /// Returns the current keys.
    func keys(at now: Instant) -> JWKS

    /// Refreshes the keys if the token in a client's OAUTHBEARER `message` names an unknown key.
    ///
    /// - Returns: True if the caller must wait for `done`, which then runs once, on any thread. False if the key is
    ///   known or no refresh is possible now.
    func refreshIfKeyIsUnknown(
        in message: SharedBytes, at now: Instant, then done: @escaping @Sendable () -> Void
    ) -> Bool
}

extension JWKSSource {
    /// Returns false by default, for a source that refreshes in `keys(at:)`.
    public func refreshIfKeyIsUnknown(
        in message: SharedBytes, at now: Instant, then done: @escaping @Sendable () -> Void
    ) -> Bool { false }
}

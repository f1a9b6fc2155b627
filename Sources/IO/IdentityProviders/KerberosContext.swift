internal import Bytes
internal import CKerberos
internal import Model
internal import Ports

/// A GSS-API security context and its credentials. Every method may block.
@safe final class KerberosContext: @unchecked Sendable {
    // SAFETY: the pointer is valid from `init` to `deinit`, and `BlockingExchange` serializes all calls. The C
    // functions keep no argument after they return, and `output` copies each result before the next call.
    private let context: OpaquePointer

    /// The result of one handshake step. The token for the peer may be empty.
    typealias Output = (token: SharedBytes, isComplete: Bool)

    init() throws(LoginError) {
        if let cause = unsafe ckerberos_load() {
            throw LoginError(
                "The Kerberos library cannot be loaded: \(unsafe String(cString: cause)). "
                    + "Install MIT krb5. The Debian package is libgssapi-krb5-2.")
        }
        guard let context = unsafe ckerberos_make_context() else {
            throw LoginError("Kerberos could not allocate a context", isRetriable: true)
        }
        unsafe self.context = context
    }

    deinit { unsafe ckerberos_free_context(context) }

    @discardableResult
    private func output(_ result: ckerberos_result) throws(LoginError) -> Output {
        let bytes = unsafe SharedBytes(
            copying: UnsafeRawBufferPointer(start: result.bytes, count: result.size))
        let status = unsafe ckerberos_status(UInt32(result.status))
        guard status == CKERBEROS_COMPLETE || status == CKERBEROS_CONTINUE else {
            throw LoginError(
                "Kerberos: \(String(decoding: bytes.array, as: UTF8.self))",
                isRetriable: status == CKERBEROS_UNREACHABLE)
        }
        return (bytes, status == CKERBEROS_COMPLETE)
    }

    private func text(_ result: ckerberos_result) throws(LoginError) -> String {
        guard let text = try unsafe output(result).token.utf8 else {
            throw LoginError("Kerberos returned a name that is not valid UTF-8")
        }
        return text
    }

    // MARK: Credentials

    func acquireServerCredentials(_ login: KerberosLogin) throws(LoginError) {
        try unsafe output(ckerberos_acquire_acceptor(context, login.principal, login.keytab))
    }

    /// Acquires credentials from the login's ticket cache.
    func acquireCachedCredentials(_ login: KerberosLogin) throws(LoginError) {
        try unsafe output(
            ckerberos_acquire_initiator(context, login.principal, nil, login.ticketCache))
    }

    /// Acquires credentials with the login's keytab. The ticket is kept in memory for later exchanges, and the library
    /// replaces it once half of its lifetime has passed.
    func acquireKeytabCredentials(_ login: KerberosLogin) throws(LoginError) {
        var keytab = login.keytab ?? ""
        if keytab.isEmpty { keytab = try unsafe text(ckerberos_default_keytab(context)) }
        let cache = "MEMORY:martlet:\(login.principal ?? ""):\(keytab)"
        do throws(LoginError) {
            try unsafe output(ckerberos_acquire_initiator(context, login.principal, keytab, cache))
        } catch {
            guard !error.isRetriable else { throw error }
            throw LoginError(
                "\(error). Check that the keytab \(keytab) is readable and has the current key of "
                    + "\(login.principal ?? "the principal").")
        }
    }

    /// Renews the ticket in the login's ticket cache if that is due, and returns the time until the next check.
    func renewTicket(of login: KerberosLogin) throws(LoginError) -> Duration {
        var seconds = 0
        try unsafe output(
            ckerberos_renew(context, login.ticketCache, login.renewWindowFactor, &seconds))
        return .seconds(seconds)
    }

    func defaultRealm() throws(LoginError) -> String {
        try unsafe text(ckerberos_default_realm(context))
    }

    // MARK: Tokens

    func initiate(service: String, _ token: SharedBytes) throws(LoginError) -> Output {
        try unsafe output(ckerberos_initiate(context, service, token.array, token.count))
    }

    func accept(_ token: SharedBytes) throws(LoginError) -> Output {
        try unsafe output(ckerberos_accept(context, token.array, token.count))
    }

    /// Returns the client's principal. Call it after `accept` has completed.
    func clientPrincipal() throws(LoginError) -> String { try unsafe text(ckerberos_peer(context)) }

    /// Returns the wrapped message that offers or selects no security layer, with a maximum message size of 0.
    func wrapNoSecurityLayer() throws(LoginError) -> SharedBytes {
        let message: [UInt8] = [Self.noSecurityLayer, 0, 0, 0]
        return try unsafe output(ckerberos_wrap(context, message, message.count)).token
    }

    /// Verifies the peer's security layer message, and returns its bit mask of layers.
    func unwrapSecurityLayers(_ token: SharedBytes) throws(LoginError) -> UInt8 {
        let message = try unsafe output(ckerberos_unwrap(context, token.array, token.count)).token
        guard message.count >= 4 else {
            throw LoginError("the peer's GSSAPI security layer message is malformed")
        }
        return message[0]
    }

    /// The bit for authentication without a security layer (RFC 4752 §3.3). Kafka uses no other.
    static let noSecurityLayer: UInt8 = 1
}

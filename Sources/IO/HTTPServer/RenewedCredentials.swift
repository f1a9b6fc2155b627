internal import CMicroHTTP
internal import Networking
internal import Ports

/// A key and certificates that were renewed after the server had started. libmicrohttpd cannot replace the credentials
/// with which it was started, so the server sets the renewed credentials on each new connection. A connection keeps its
/// credentials until it closes.
@safe final class RenewedCredentials {
    // SAFETY: The pointer is valid from `init` to `deinit`.
    private let handle: OpaquePointer

    init(_ credentials: PEMCredentials, verifiesClients: Bool) throws(TLSError) {
        let trusted = verifiesClients ? credentials.trusted : nil
        guard let made = unsafe chttpd_make_credentials(credentials.identity ?? "", trusted) else {
            throw TLSError("GnuTLS has rejected the key or the certificates")
        }
        unsafe handle = made
    }

    deinit { unsafe chttpd_free_credentials(handle) }

    /// Makes a connection that has not started its handshake use these credentials. Returns false on failure.
    func apply(to connection: OpaquePointer) -> Bool {
        unsafe chttpd_use_credentials(connection, handle) != 0
    }
}

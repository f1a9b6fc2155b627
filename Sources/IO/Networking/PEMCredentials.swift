internal import CTLS
public import Model
public import Ports

/// The key store and trust store of `TLSSettings` as unencrypted PEM text, for libraries that make their own TLS
/// connections. It contains a private key, so it must never be printed.
public struct PEMCredentials: Sendable {
    /// The trusted certificates, or nil to use the system's certificate authorities.
    public let trusted: String?
    /// The private key followed by its certificate chain, or nil if there is no key store.
    public let identity: String?

    private init(trusted: String?, identity: String?) {
        (self.trusted, self.identity) = (trusted, identity)
    }

    /// Reads the stores, in any supported format. Blocks on disk I/O.
    public init(_ settings: TLSSettings) throws(TLSError) {
        guard settings.keyStore != nil || settings.trustStore != nil else {
            self.init(trusted: nil, identity: nil)
            return
        }
        try self.init(TLSStoreWatcher.shared.latestValidSnapshot(of: settings))
    }

    /// Reads the key store and the trust store of a server, and watches the files of both stores. The watching
    /// continues for as long as the caller keeps the returned `watch`.
    ///
    /// - Parameter renewed: Called whenever the files have been replaced. The call can happen on any thread.
    public static func watching(
        _ settings: TLSSettings,
        renewed: @escaping @Sendable (Result<PEMCredentials, TLSError>) -> Void
    ) throws(TLSError) -> (current: PEMCredentials, watch: any TLSContext) {
        var settings = settings.allowingNameChanges
        settings.role = .server
        let context = try OpenSSLContext(settings)
        let current = try PEMCredentials(context.loaded)
        context.watchStores { [weak context] result in
            if case .rejected(let error) = result { return renewed(.failure(error)) }
            guard let loaded = context?.loaded else { return }
            renewed(Result { () throws(TLSError) in try PEMCredentials(loaded) })
        }
        return (current, context)
    }

    private init(_ loaded: TLSConfigSnapshot) throws(TLSError) {
        let settings = loaded.settings
        defer { withExtendedLifetime(loaded) {} }
        // SAFETY: `loaded` owns the context, and `text` frees the returned strings.
        trusted =
            settings.trustStore == nil
            ? nil : unsafe TLSStream.text(ctls_export_trusted(loaded.context))
        identity = unsafe TLSStream.text(ctls_export_identity(loaded.context))
        guard (trusted == nil) == (settings.trustStore == nil),
            (identity == nil) == (settings.keyStore == nil)
        else { throw TLSError("OpenSSL could not convert the key store or trust store to PEM") }
    }

    /// Generates a certificate authority (CA), a server key and a server certificate. The certificate is valid for
    /// `localhost` and the loopback addresses. The CA's private key is then discarded, so nobody can use the CA to sign
    /// another certificate.
    public init(generatingForLoopbackValidForDays days: Int32) throws(TLSError) {
        let generated = unsafe ctls_generate_loopback_credentials(days)
        // SAFETY: `TLSStream.text` frees the C strings that the call above has returned.
        trusted = unsafe TLSStream.text(generated.trusted)
        identity = unsafe TLSStream.text(generated.identity)
        guard trusted != nil, identity != nil else {
            throw TLSError("OpenSSL could not generate a certificate")
        }
    }
}

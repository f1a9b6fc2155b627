internal import Bytes
internal import CTLS
internal import Glibc
internal import Model
internal import Platform
internal import Ports
internal import Synchronization

/// The OpenSSL implementation of `TLSContext`, holding keys, certificates and protocol settings. A new connection uses
/// the configuration that is current when it starts. Kafka's equivalent is `SslFactory`.
final class OpenSSLContext: TLSContext {
    /// The number of threads that reload key stores and trust stores.
    private static let threadsMax = 1

    private let current: Mutex<TLSConfigSnapshot>
    private let watch = Mutex<TLSStoreWatch?>(nil)
    private let pool = WorkerPool(name: "tls-stores", threadsMax: OpenSSLContext.threadsMax)

    init(_ settings: TLSSettings) throws(TLSError) {
        current = Mutex(try TLSStoreWatcher.shared.latestValidSnapshot(of: settings))
    }

    var loaded: TLSConfigSnapshot { current.withLock { $0 } }
    var subject: String? { loaded.subject }
    var expiresAt: Timestamp? { loaded.expiresAt }
    var validFrom: Timestamp? { loaded.validFrom }
    var lifetime: Duration? { loaded.lifetime }

    var warnings: [String] {
        let ignored = loaded.unknownCipherSuites
        guard !ignored.isEmpty else { return [] }
        return [
            "ssl.cipher.suites: OpenSSL does not support \(ignored.joined(separator: ", ")). "
                + "The other suites are used. Remove the unsupported suites from the list."
        ]
    }

    func reload(
        _ settings: TLSSettings, validateOnly: Bool,
        done: @escaping @Sendable (TLSReloadResult) -> Void
    ) {
        pool.run { [self] in
            let result = load(settings, validateOnly: validateOnly)
            if !validateOnly { watch.withLock { $0?.loadAttempted(settings, result) } }
            done(result)
        }
    }

    private func load(_ settings: TLSSettings, validateOnly: Bool) -> TLSReloadResult {
        do throws(TLSError) {
            let (next, previous) = (try TLSConfigSnapshot(settings), loaded)
            guard next.content != previous.content || settings != previous.settings else {
                return .unchanged
            }
            try next.validateReplacement(
                after: previous, isStoredChange: !validateOnly && settings != previous.settings)
            if !validateOnly { current.withLock { $0 = next } }
            return .reloaded
        } catch {
            return .rejected(error)
        }
    }

    // MARK: Renewed files

    func watchStores(report: @escaping @Sendable (TLSReloadResult) -> Void) {
        watch.withLock {
            $0 = TLSStoreWatch(loaded.settings, content: loaded.content, report: report)
        }
        do { try TLSStoreWatcher.shared.add(self) } catch {
            report(.rejected(TLSError("Renewed certificates cannot be detected: \(error.reason)")))
        }
    }

    /// Reads the key store and the trust store, and loads them into this context if their contents have changed. Blocks
    /// on disk I/O.
    func loadRenewedStores() {
        guard let (settings, report) = watch.withLock({ $0.map { ($0.settings, $0.report) } })
        else { return }
        let hash: Int?
        do throws(TLSError) {
            hash = try KeyStoreSource.hash(
                of: KeyStoreSource.read(settings.keyStore), KeyStoreSource.read(settings.trustStore)
            )
        } catch {
            // Ignore the error here. If the files stay unreadable, the call of `load` below reports the error.
            hash = nil
        }
        guard watch.withLock({ $0?.renewal.filesRead(contentHash: hash) }) == true else { return }
        // A change of the TLS settings also reloads the stores, and does so on `pool`. Use `pool` here too, so that two
        // reloads never run at the same time.
        pool.run { [self] in
            let wanted = watch.withLock { $0?.settings } ?? settings
            let result = load(wanted, validateOnly: false)
            watch.withLock { $0?.loadAttempted(wanted, result) }
            if result != .unchanged { report(result) }
        }
    }
}

/// An immutable snapshot of a TLS configuration. The OpenSSL context is freed after its last connection closes.
@safe
final class TLSConfigSnapshot: @unchecked Sendable {
    // SAFETY: an OpenSSL context is thread-safe once it is configured, which `init` does. The pointer is valid from
    // `init` to `deinit`.
    let context: OpaquePointer
    let settings: TLSSettings
    /// A hash of the key store and trust store contents, used to detect whether a reload changed anything.
    let content: Int
    /// The entries of `ssl.cipher.suites` that are ignored. Written only by `init`.
    private(set) var unknownCipherSuites: [String] = []
    /// The earliest expiry time of any certificate in this context's own certificate chain. Written only by `init`.
    private(set) var expiresAt: Timestamp?
    /// The latest `notBefore` time of any certificate in this context's own certificate chain. Written only by `init`.
    private(set) var validFrom: Timestamp?
    /// The length of a certificate's validity period, from `notBefore` to `notAfter`. If this context's own chain has
    /// several certificates, the value describes the certificate that expires first. Written only by `init`.
    private(set) var lifetime: Duration?

    init(_ settings: TLSSettings) throws(TLSError) {
        let keys = try KeyStoreSource.read(settings.keyStore)
        let trusted = try KeyStoreSource.read(settings.trustStore)
        guard let context = unsafe ctls_make_context() else {
            throw TLSError("OpenSSL could not allocate a TLS context")
        }
        unsafe self.context = context
        self.settings = settings
        content = KeyStoreSource.hash(of: keys, trusted)
        if let keys { try loadKeyStore(keys) }
        try loadTrustStore(trusted)
        try configureProtocolsAndCiphers()
        let validity = unsafe ctls_chain_validity(context)
        if validity.end >= 0 {
            validFrom = Timestamp(validity.start * 1_000)
            expiresAt = Timestamp(validity.end * 1_000)
            lifetime = .seconds(max(validity.lifetime, 0))
        }
        if settings.verifiesOwnCertificate { try validateOwnCertificate() }
    }

    deinit { unsafe ctls_free_context(context) }

    // MARK: Stores

    private func loadKeyStore(_ source: KeyStoreSource) throws(TLSError) {
        guard !source.isJavaFormat else {
            // OpenSSL keeps the last key of each key type, so load the first entry last.
            for entry in try source.javaIdentities(keyPassword: settings.keyPassword).reversed() {
                try loadKeyStore(entry)
            }
            return
        }
        // SAFETY: the library reads `count` bytes and copies what it needs.
        let isLoaded = unsafe source.bytes.withUnsafeBytes { bytes in
            source.isPEM
                ? unsafe ctls_use_pem(context, bytes.baseAddress, bytes.count, source.password)
                : unsafe ctls_use_pkcs12(
                    context, bytes.baseAddress, bytes.count, source.password, settings.keyPassword)
        }
        guard isLoaded != 0 else {
            throw source.loadError(
                "ssl.keystore", "a private key and its certificate chain")
        }
    }

    private func loadTrustStore(_ source: KeyStoreSource?) throws(TLSError) {
        guard let source else {
            _ = unsafe ctls_trust_system(context)
            return
        }
        guard !source.isJavaFormat else { return try loadTrustStore(source.javaTrustAnchors()) }
        // SAFETY: OpenSSL reads `count` bytes and copies what it needs.
        let isLoaded = unsafe source.bytes.withUnsafeBytes { bytes in
            source.isPEM
                ? unsafe ctls_trust_pem(context, bytes.baseAddress, bytes.count)
                : unsafe ctls_trust_pkcs12(
                    context, bytes.baseAddress, bytes.count, source.password)
        }
        guard isLoaded != 0 else {
            throw source.loadError("ssl.truststore", "CA certificates")
        }
    }

    private func configureProtocolsAndCiphers() throws(TLSError) {
        let versions = settings.versions
        _ = unsafe ctls_set_protocol_versions(
            context, versions.contains(.tls12) ? 1 : 0, versions.contains(.tls13) ? 1 : 0)
        guard !settings.cipherSuites.isEmpty else { return }
        // Java lists signaling values (RFC 5746) among the suites. OpenSSL sends them by itself.
        var suites = settings.cipherSuites.filter { !$0.hasSuffix("_SCSV") }
        while !suites.isEmpty {
            let result = setCipherSuites(suites)
            guard result >= 0 else { return }
            guard result < suites.count else {
                throw TLSError("ssl.cipher.suites: no suite works with the ssl.enabled.protocols")
            }
            unknownCipherSuites.append(suites.remove(at: result))
        }
        throw TLSError(
            "ssl.cipher.suites: OpenSSL supports none of "
                + "\(settings.cipherSuites.joined(separator: ", ")). Remove the setting to use the defaults."
        )
    }

    /// Sets the enabled cipher suites in OpenSSL and returns the result of `ctls_set_cipher_suites`.
    private func setCipherSuites(_ suites: [String]) -> Int {
        // SAFETY: the name copies are freed only after the call returns.
        let names = unsafe suites.map { unsafe strdup($0) }
        defer { unsafe names.forEach { unsafe free($0) } }
        return unsafe names.map { unsafe UnsafePointer($0) }.withUnsafeBufferPointer {
            Int(unsafe ctls_set_cipher_suites(context, $0.baseAddress, Int32($0.count)))
        }
    }

    // MARK: Properties

    /// The value of `ssl.client.auth` as a constant of CTLS.
    var clientAuthMode: Int32 {
        switch settings.clientCertificate {
        case .none: Int32(CTLS_CLIENT_AUTH_NONE)
        case .requested: Int32(CTLS_CLIENT_AUTH_REQUESTED)
        case .required: Int32(CTLS_CLIENT_AUTH_REQUIRED)
        }
    }

    var subject: String? { unsafe TLSStream.text(ctls_local_subject(context)) }
}

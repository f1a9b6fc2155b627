public import Model

/// An error in the TLS keys, certificates or settings.
public struct TLSError: Error, Hashable, Sendable, CustomStringConvertible {
    /// A message for the operator that states the problem and the remedy. It contains no secrets.
    public let description: String

    public init(_ description: String) { self.description = description }
}

/// The result of reloading a TLS context.
public enum TLSReloadResult: Hashable, Sendable {
    /// Neither the settings nor the key and trust stores have changed.
    case unchanged
    case reloaded
    /// The new settings were rejected, and the old ones remain in effect.
    case rejected(TLSError)
}

/// The TLS state of one endpoint: its certificate, trust store and protocol settings. Create it with
/// `Transport.makeTLSContext` and pass it in `SocketOptions.tls`. Server and client sockets on all loops may share one.
public protocol TLSContext: AnyObject, Sendable {
    /// The subject of the endpoint's certificate in the format of `Connection.peerSubject`, or nil without a
    /// certificate.
    var subject: String? { get }

    /// The earliest expiry time in the endpoint's certificate chain, or nil if the endpoint has no certificate.
    var expiresAt: Timestamp? { get }

    /// The latest `notBefore` time in the endpoint's certificate chain, or nil if the endpoint has no certificate.
    var validFrom: Timestamp? { get }

    /// The total validity period of the endpoint's certificate, or nil if the endpoint has no certificate. For a
    /// certificate chain, the value comes from the certificate that expires first.
    var lifetime: Duration? { get }

    /// Warnings about TLS settings that are unsupported and therefore ignored.
    var warnings: [String] { get }

    /// Applies the TLS `settings` to new connections; established connections are unaffected. The key and trust stores
    /// are reloaded even if the settings are unchanged. Invalid settings, and a certificate with a different name than
    /// before, are rejected. Thread-safe.
    ///
    /// - Parameters:
    ///   - validateOnly: only validates the settings, without applying them.
    ///   - done: called on a thread that may block.
    func reload(
        _ settings: TLSSettings, validateOnly: Bool,
        done: @escaping @Sendable (TLSReloadResult) -> Void)

    /// Makes the context reload its key store and trust store within seconds after their files have changed. Call this
    /// method at most once.
    ///
    /// - Parameter report: Called on any thread after a reload, and about every 20 s while the files are invalid.
    func watchStores(report: @escaping @Sendable (TLSReloadResult) -> Void)
}

extension TLSContext {
    public var warnings: [String] { [] }

    public func watchStores(report: @escaping @Sendable (TLSReloadResult) -> Void) {}
}

extension Transport {
    public func makeTLSContext(_ settings: TLSSettings) throws(TLSError) -> any TLSContext {
        throw TLSError("This transport does not support TLS")
    }
}

extension TLSSettings {
    /// A copy of these settings that allows a certificate reload to change the distinguished name and the subject
    /// alternative names. Only broker listeners restrict these changes, so clients and HTTP servers use this more
    /// permissive copy.
    public var allowingNameChanges: TLSSettings {
        var settings = self
        (settings.allowsDNChanges, settings.allowsSANChanges) = (true, true)
        return settings
    }
}

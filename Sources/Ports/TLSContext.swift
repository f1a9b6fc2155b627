public import Model

/// Why keys, certificates or other settings of TLS cannot be used.
public struct TLSError: Error, Hashable, Sendable, CustomStringConvertible {
    /// For an operator: what is wrong, and what to do about it. Without secrets.
    public let description: String

    public init(_ description: String) { self.description = description }
}

/// What came of a renewal.
public enum TLSRenewal: Hashable, Sendable {
    /// Settings and stores are as they were.
    case unchanged
    case renewed
    /// All is as it was.
    case refused(TLSError)
}

/// One end's part in encrypted streams: the certificate that it shows, whom it believes, what it speaks. Made by
/// `Transport.makeTLSContext`, given to sockets as `SocketOptions.tls`. Sockets that listen and that connect may share
/// one, on all loops.
public protocol TLSContext: AnyObject, Sendable {
    /// The subject of its own certificate, as `Connection.peerSubject`; nil without one.
    var subject: String? { get }

    /// Describes the parts of the current settings that are unsupported and ignored.
    var warnings: [String] { get }

    /// Has connections that begin from now on use `settings`; those that stand go on as they are. Stores are read anew
    /// even if the settings are the same. What cannot be used, or shows another name than before, is refused. From any
    /// thread.
    ///
    /// - Parameters:
    ///   - isTrial: nothing changes in any case.
    ///   - done: runs on a thread that may wait.
    func renew(
        _ settings: TLSSettings, isTrial: Bool, done: @escaping @Sendable (TLSRenewal) -> Void)
}

extension TLSContext {
    public var warnings: [String] { [] }
}

extension Transport {
    public func makeTLSContext(_ settings: TLSSettings) throws(TLSError) -> any TLSContext {
        throw TLSError("This network has no encrypted streams")
    }
}

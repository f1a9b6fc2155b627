internal import CPlatform

/// The set of epoll events reported for a descriptor.
public struct Readiness: OptionSet, Sendable {
    public let rawValue: UInt32
    public init(rawValue: UInt32) { self.rawValue = rawValue }

    /// Data is available to read, or the stream has ended.
    public static let readable = Readiness(rawValue: UInt32(MARTLET_READABLE))
    /// The descriptor is writable, or a connection attempt has completed.
    public static let writable = Readiness(rawValue: UInt32(MARTLET_WRITABLE))
    /// The descriptor has a pending error.
    public static let failed = Readiness(rawValue: UInt32(MARTLET_FAILED))
    /// Both directions of the connection are closed.
    public static let hungUp = Readiness(rawValue: UInt32(MARTLET_HUNG_UP))
    /// The peer has shut down its sending side.
    public static let peerEnded = Readiness(rawValue: UInt32(MARTLET_PEER_CLOSED))
    /// The connection is no longer usable.
    public static let broken = Readiness(rawValue: hungUp.rawValue | failed.rawValue)
    /// Further reads eventually return end of stream or an error.
    public static let ending = Readiness(rawValue: broken.rawValue | peerEnded.rawValue)

    /// Whether this set contains any of `others`. The generic `OptionSet` methods are slow across module boundaries.
    public func has(_ others: Readiness) -> Bool { rawValue & others.rawValue != 0 }
}

/// An object that owns a descriptor and receives its events from an event loop.
public protocol EventSource: AnyObject {
    /// Handles readiness events. The loop calls this method, but never after the registration is canceled.
    func ready(_ readiness: Readiness)
    /// Called when the loop stops. The source must release its resources without notifying any handler.
    func loopStopped()
}

/// A handle for a descriptor's registration with an event loop.
public struct EventRegistration: Hashable, Sendable {
    let slot: Int
    let generation: UInt32
    var token: UInt64 { UInt64(generation) << 32 | UInt64(slot) }
}

/// The identifier of a request that awaits its response. The caller chooses it and gets it back with the response.
public struct RequestTicket: Hashable, Comparable, Sendable {
    public let rawValue: UInt64
    public init(_ rawValue: UInt64) { self.rawValue = rawValue }
    public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
}

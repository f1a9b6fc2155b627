/// The ID of a pending one-off request, such as a request of `Admin`.
public struct CallID: Hashable, Sendable {
    public let rawValue: UInt64
}

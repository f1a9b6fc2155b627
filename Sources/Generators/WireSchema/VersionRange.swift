/// A non-empty, inclusive range of message versions.
public struct VersionRange: Hashable, Sendable {
    public let lower: Int16
    public let upper: Int16

    /// Creates a range, or returns nil if it would be empty.
    public init?(_ lower: Int16, _ upper: Int16) {
        guard lower <= upper else { return nil }
        self.lower = lower
        self.upper = upper
    }

    /// The range as a `ClosedRange`.
    public var versions: ClosedRange<Int16> { lower...upper }

    public func contains(_ version: Int16) -> Bool { versions.contains(version) }

    /// Returns true if this range contains all of `other`.
    public func contains(_ other: VersionRange) -> Bool {
        lower <= other.lower && other.upper <= upper
    }
}

extension VersionRange: CustomStringConvertible {
    public var description: String { lower == upper ? "v\(lower)" : "v\(lower)-\(upper)" }
}

/// The id of a node (`node.id`). Brokers and controllers share one id space.
public struct BrokerID: Hashable, Comparable, Sendable, RawRepresentable {
    public let rawValue: Int32
    @inlinable public init(rawValue: Int32) { self.rawValue = rawValue }
    @inlinable public init(_ rawValue: Int32) { self.rawValue = rawValue }
    @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }

    /// The node id -1, which means "no node" in the protocol.
    public static let none = BrokerID(-1)
}

/// A position in a log. `logEndOffset` is the next offset to write.
public struct Offset: Hashable, Comparable, Sendable, RawRepresentable {
    public let rawValue: Int64
    @inlinable public init(rawValue: Int64) { self.rawValue = rawValue }
    @inlinable public init(_ rawValue: Int64) { self.rawValue = rawValue }
    @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    @inlinable public static func + (a: Self, b: Int64) -> Self { Self(a.rawValue + b) }
    @inlinable public static func - (a: Self, b: Int64) -> Self { Self(a.rawValue - b) }
    @inlinable public static func - (a: Self, b: Self) -> Int64 { a.rawValue - b.rawValue }
    @inlinable public var next: Self { Self(rawValue + 1) }

    public static let zero = Offset(0)
    /// The offset -1, which means "unknown" in the protocol.
    public static let none = Offset(-1)
}

/// The leader epoch of a partition. Followers use it for truncation, and brokers to fence clients (KIP-101, 320).
public struct LeaderEpoch: Hashable, Comparable, Sendable, RawRepresentable {
    public let rawValue: Int32
    @inlinable public init(rawValue: Int32) { self.rawValue = rawValue }
    @inlinable public init(_ rawValue: Int32) { self.rawValue = rawValue }
    @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    @inlinable public var next: Self { Self(rawValue + 1) }

    public static let zero = LeaderEpoch(0)
    /// The leader epoch -1, which means that the epoch is unknown or that a request skips the epoch check.
    public static let none = LeaderEpoch(-1)
}

/// The Raft term of the metadata quorum (Raft §5.1). The wire protocol calls it the leader epoch.
public struct Term: Hashable, Comparable, Sendable, RawRepresentable {
    public let rawValue: Int32
    @inlinable public init(rawValue: Int32) { self.rawValue = rawValue }
    @inlinable public init(_ rawValue: Int32) { self.rawValue = rawValue }
    @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    @inlinable public var next: Self { Self(rawValue + 1) }

    public static let zero = Term(0)
}

/// The version of a partition's state at the controller. Every change increments it.
public struct PartitionEpoch: Hashable, Comparable, Sendable, RawRepresentable {
    public let rawValue: Int32
    @inlinable public init(rawValue: Int32) { self.rawValue = rawValue }
    @inlinable public init(_ rawValue: Int32) { self.rawValue = rawValue }
    @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }
    @inlinable public var next: Self { Self(rawValue + 1) }

    public static let zero = PartitionEpoch(0)
}

/// The epoch of a broker registration, which is the offset of its registration record in the metadata log.
public struct BrokerEpoch: Hashable, Comparable, Sendable, RawRepresentable {
    public let rawValue: Int64
    @inlinable public init(rawValue: Int64) { self.rawValue = rawValue }
    @inlinable public init(_ rawValue: Int64) { self.rawValue = rawValue }
    @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }

    /// The broker epoch -1, which means that the epoch is unknown or that the sender has none.
    public static let none = BrokerEpoch(-1)
}

/// The id of an idempotent or transactional producer (KIP-98).
public struct ProducerID: Hashable, Comparable, Sendable, RawRepresentable {
    public let rawValue: Int64
    @inlinable public init(rawValue: Int64) { self.rawValue = rawValue }
    @inlinable public init(_ rawValue: Int64) { self.rawValue = rawValue }
    @inlinable public static func < (a: Self, b: Self) -> Bool { a.rawValue < b.rawValue }

    /// The producer id -1, which means that a batch has no producer id.
    public static let none = ProducerID(-1)
    /// The start of the range of producer IDs that the controller never allocates. The schema registry and `martlet
    /// restore` choose their own producer IDs from this range. Backups and mirrors ignore the range when they determine
    /// the highest producer ID in use.
    package static let firstSelfAssigned = ProducerID(1 << 62)
}

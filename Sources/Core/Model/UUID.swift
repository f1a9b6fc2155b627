internal import Bytes

/// A 128-bit identifier (Kafka's `Uuid`). Its text form is URL-safe base64 without padding, as in Kafka.
public struct UUID: Hashable, Sendable {
    public let high: UInt64
    public let low: UInt64

    @inlinable
    public init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    /// The all-zero UUID, which means "no id".
    public static let zero = UUID(high: 0, low: 0)

    /// Whether this is the all-zero UUID, which means "no id".
    @inlinable public var isZero: Bool { high == 0 && low == 0 }

    /// Generates a random version 4 UUID. It is never a reserved value, and its text never starts with a dash, which
    /// command-line tools would parse as a flag.
    public static func random(_ next: () -> UInt64) -> UUID {
        while true {
            let id = UUID(
                high: (next() & 0xffff_ffff_ffff_0fff) | 0x4000,
                low: (next() & 0x3fff_ffff_ffff_ffff) | 0x8000_0000_0000_0000)
            if !id.isReserved, !id.description.hasPrefix("-") { return id }
        }
    }

    /// Whether this is one of the 100 lowest UUIDs, which are reserved and never generated (KIP-516, KIP-858).
    public var isReserved: Bool { high == 0 && low < 100 }

    /// Parses a UUID from 22 characters of URL-safe base64. Returns nil for any other text.
    public init?(_ text: String) {
        guard text.utf8.count == 22, let bytes = SharedBytes(base64URL: text) else { return nil }
        self.init(
            high: bytes.integer(at: 0, as: UInt64.self), low: bytes.integer(at: 8, as: UInt64.self))
    }
}

extension UUID: CustomStringConvertible {
    public var description: String {
        var writer = ByteWriter(capacity: 16)
        writer.uint64(high)
        writer.uint64(low)
        return writer.finish().base64URL
    }
}

/// The unique id of a topic. A topic that is recreated with the same name gets a new id (KIP-516).
public struct TopicID: Hashable, Sendable, CustomStringConvertible {
    public let uuid: UUID
    @inlinable public init(_ uuid: UUID) { self.uuid = uuid }
    public var description: String { uuid.description }

    /// The zero id, used when a topic is referenced by name only.
    public static let zero = TopicID(.zero)
    /// The id of `__cluster_metadata`.
    public static let metadata = TopicID(UUID(high: 0, low: 1))
}

/// The unique id of a log directory. A wiped disk gets a new id (KIP-853, KIP-858).
public struct DirectoryID: Hashable, Sendable, CustomStringConvertible {
    public let uuid: UUID
    @inlinable public init(_ uuid: UUID) { self.uuid = uuid }
    public var description: String { uuid.description }

    /// The all-zero directory id, used for a quorum voter that has no directory id, such as a static voter. In
    /// partition metadata the same value means `migrating`.
    public static let zero = DirectoryID(UUID.zero)
    /// The placeholder id for a replica whose metadata was written by a version without directory ids.
    public static let migrating = DirectoryID(UUID(high: 0, low: 0))
    /// The placeholder id for a replica that is not assigned to a log directory yet.
    public static let unassigned = DirectoryID(UUID(high: 0, low: 1))
    /// The placeholder id for a replica whose log directory is offline.
    public static let lost = DirectoryID(UUID(high: 0, low: 2))
}

/// The numeric key of an API. It is a struct rather than an enum so that it can represent an unknown key from a
/// newer peer.
///
/// The named constants, such as `ApiKey.fetch`, and their `descriptor` are generated from the schemas.
public struct ApiKey: Hashable, Comparable, Sendable, RawRepresentable {
    public let rawValue: Int16
    @inlinable public init(rawValue: Int16) { self.rawValue = rawValue }

    @inlinable
    public static func < (a: ApiKey, b: ApiKey) -> Bool { a.rawValue < b.rawValue }

    /// The lowest key of the private APIs, which only Martlet's nodes and tools use (docs/protocol.md).
    @inlinable static var privateMin: Int16 { 20_000 }
    /// The number of positions in a table for Kafka's APIs, and also for the private APIs.
    @inlinable static var positionsPerRange: Int { 128 }

    /// The size of a table that `tableIndex` indexes.
    @inlinable public static var tableSize: Int { 2 * positionsPerRange }

    /// True for the key of a private API.
    @inlinable public var isPrivate: Bool { rawValue >= Self.privateMin }

    /// The position of the key in an array of `tableSize` elements, or nil if no API of this build can have the key.
    @inlinable public var tableIndex: Int? {
        let offset = Int(isPrivate ? rawValue - Self.privateMin : rawValue)
        guard offset >= 0, offset < Self.positionsPerRange else { return nil }
        return isPrivate ? Self.positionsPerRange + offset : offset
    }

    /// The properties of an API as declared in its schema.
    public struct Descriptor: Hashable, Sendable {
        public let key: ApiKey
        /// The API's name as Kafka prints it, such as `Produce`.
        public let name: String
        /// The versions of the API that this build can decode and encode.
        public let versions: ClosedRange<Int16>
        /// The first version with compact lengths, tagged sections and the flexible headers.
        public let firstFlexibleVersion: Int16?
        public let isOnBrokers: Bool
        public let isOnControllers: Bool
        /// True if brokers forward the request to the active controller in an Envelope (KIP-590).
        public let isForwarded: Bool
        /// True if the request requires the `ClusterAction` permission, because only cluster nodes may send it.
        public let needsClusterAction: Bool
        /// True if the highest version is advertised only with `unstable.api.versions.enable`.
        public let isLatestUnstable: Bool

        /// The versions that are advertised by default.
        public var stableVersions: ClosedRange<Int16> {
            guard isLatestUnstable, versions.upperBound > versions.lowerBound else {
                return versions
            }
            return versions.lowerBound...(versions.upperBound - 1)
        }
    }

    /// The API's properties, or nil if the key is unknown or the API has been removed.
    public var descriptor: Descriptor? {
        guard let tableIndex else { return nil }
        return Self.byKey[tableIndex]
    }

    private static let byKey: [Descriptor?] = {
        var table = [Descriptor?](repeating: nil, count: tableSize)
        for descriptor in all {
            guard let index = descriptor.key.tableIndex else {
                preconditionFailure("The key of \(descriptor.name) is outside the table.")
            }
            table[index] = descriptor
        }
        return table
    }()

    /// Whether messages of this API and version use compact lengths and flexible headers. False for
    /// an unknown key.
    public func isFlexible(_ version: Int16) -> Bool {
        descriptor?.firstFlexibleVersion.map { version >= $0 } ?? false
    }

    /// Returns the request header version for this API version.
    public func requestHeaderVersion(_ version: Int16) -> Int16 { isFlexible(version) ? 2 : 1 }

    /// Returns the response header version for this API version. ApiVersions always uses header version 0, because a
    /// newly connected client does not know yet which versions the server supports (KIP-511).
    public func responseHeaderVersion(_ version: Int16) -> Int16 {
        self == .apiVersions ? 0 : isFlexible(version) ? 1 : 0
    }
}

extension ApiKey: CustomStringConvertible {
    /// Kafka's name for the API, or `UNKNOWN(n)` for an unknown key.
    public var description: String { descriptor?.name ?? "UNKNOWN(\(rawValue))" }
}

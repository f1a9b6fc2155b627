internal import Bytes
public import Model
public import Wire

/// A server's node ID and a hash of its cluster ID, sent as a tagged field of the ApiVersions response
/// (docs/design/requests.md).
///
/// A stale DNS entry can lead a connection to the wrong server. The connecting node or client uses this field to check
/// that it has reached the expected server.
///
/// The cluster ID is hashed because unauthenticated clients also receive the ApiVersions response.
public struct NodeIdentity: Hashable, Sendable {
    /// The tag number of the node identity field, chosen far above the tags that Kafka assigns.
    public static let tag: UInt32 = 0x4d4e

    public let nodeID: BrokerID
    private let clusterHash: UInt32

    public init(nodeID: BrokerID, clusterID: String) {
        self.nodeID = nodeID
        clusterHash = Self.hash(clusterID)
    }

    /// Decodes the node identity from the tagged fields of an ApiVersions response. Returns nil if it is absent, as in
    /// responses from Apache Kafka.
    public init?(in fields: [RawTaggedField]) {
        guard let data = fields.first(where: { $0.tag == Self.tag })?.data, data.count >= 8 else {
            return nil
        }
        nodeID = BrokerID(data.integer(at: 0, as: Int32.self))
        clusterHash = data.integer(at: 4, as: UInt32.self)
    }

    /// The identity as a tagged field: the node id and the hash of the cluster id, four bytes each.
    public var field: RawTaggedField {
        var writer = ByteWriter(capacity: 8)
        writer.int32(nodeID.rawValue)
        writer.int32(Int32(bitPattern: clusterHash))
        return RawTaggedField(tag: Self.tag, data: writer.finish())
    }

    /// The difference between the expected and the actual identity.
    public enum Mismatch: Hashable, Sendable, CustomStringConvertible {
        case cluster
        case node(expected: BrokerID, found: BrokerID)

        public var description: String {
            switch self {
            case .cluster: "the address belongs to a node of another cluster"
            case .node(let expected, let found):
                "expected node \(expected.rawValue) at this address, but found node \(found.rawValue)"
            }
        }
    }

    /// Compares this identity with the expected one. A nil argument matches any value.
    public func mismatch(nodeID expected: BrokerID?, clusterID: String?) -> Mismatch? {
        if let clusterID, Self.hash(clusterID) != clusterHash { return .cluster }
        guard let expected, expected != nodeID else { return nil }
        return .node(expected: expected, found: nodeID)
    }

    /// Returns the 32-bit FNV-1a hash of a cluster id.
    private static func hash(_ clusterID: String) -> UInt32 {
        clusterID.utf8.reduce(0x811c_9dc5) { ($0 ^ UInt32($1)) &* 0x0100_0193 }
    }
}

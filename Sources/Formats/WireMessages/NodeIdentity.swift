public import Model

/// A server's node ID and a hash of its cluster ID, sent in the ApiVersions response
/// (docs/design/requests.md).
///
/// A stale DNS entry can lead a connection to the wrong server. The connecting node or client uses this field to check
/// that it has reached the expected server.
///
/// The cluster ID is hashed because unauthenticated clients also receive the ApiVersions response.
public struct NodeIdentity: Hashable, Sendable {
    public let nodeID: BrokerID
    private let clusterHash: UInt32

    public init(nodeID: BrokerID, clusterID: String) {
        self.nodeID = nodeID
        clusterHash = Self.hash(clusterID)
    }

    /// Returns nil if the response has no identity, as with Apache Kafka.
    public init?(in response: ApiVersionsResponse) {
        guard let responder = response.responder else { return nil }
        (nodeID, clusterHash) = (BrokerID(responder.nodeID), responder.clusterIDHash)
    }

    /// The value for `ApiVersionsResponse.responder`.
    public var field: ApiVersionsResponse.Responder {
        .init(nodeID: nodeID.rawValue, clusterIDHash: clusterHash)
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

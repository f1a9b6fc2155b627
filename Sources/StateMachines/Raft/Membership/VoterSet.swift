public import Model

/// The voting members of the metadata quorum, in ascending order of id. Kafka's class has the same name.
///
/// A static set (`controller.quorum.voters`, kraft.version 0) has no directory ids. A set stored in the log (KIP-853,
/// kraft.version 1) has one for each voter.
public struct VoterSet: Equatable, Sendable {
    /// A listener name and the voter's address on that listener.
    public struct Endpoint: Hashable, Sendable {
        public let listener: String
        public let address: QuorumAddress

        public init(listener: String, address: QuorumAddress) {
            self.listener = listener
            self.address = address
        }
    }

    /// One voter.
    public struct Voter: Hashable, Sendable {
        /// The node id and directory id. The directory id is `.zero` in a static set.
        public let key: ReplicaKey
        public let endpoints: [Endpoint]
        /// The range of `kraft.version` levels that the voter supports.
        public let supportedVersions: ClosedRange<Int16>

        public init(
            _ key: ReplicaKey, endpoints: [Endpoint], supportedVersions: ClosedRange<Int16> = 0...1
        ) {
            self.key = key
            self.endpoints = endpoints
            self.supportedVersions = supportedVersions
        }

        /// Returns whether the replica identified by `other` is this voter. If the voter has no directory id, only node
        /// ids are compared. Otherwise, a node whose directory was reformatted counts as a different replica.
        public func matches(_ other: ReplicaKey) -> Bool {
            guard key.id == other.id else { return false }
            return key.directoryID == .zero || key.directoryID == other.directoryID
        }
    }

    /// The voters in ascending order of id. Ids are unique.
    public let voters: [Voter]

    public init(_ voters: [Voter]) {
        self.voters = voters.sorted { $0.key.id < $1.key.id }
        for (a, b) in zip(self.voters, self.voters.dropFirst()) {
            precondition(
                a.key.id < b.key.id, "voter ids must be unique; validate the input first")
        }
    }

    /// The empty set, used by a node that has not discovered the voters yet.
    public static let empty = VoterSet([])

    /// The number of voters that form a majority.
    public var majority: Int { voters.count / 2 + 1 }

    public func contains(_ key: ReplicaKey) -> Bool { voters.contains { $0.matches(key) } }

    public func isOnly(_ key: ReplicaKey) -> Bool { voters.count == 1 && contains(key) }

    public subscript(id: BrokerID) -> Voter? { voters.first { $0.key.id == id } }

    /// Returns the voter's address on the first of `listeners` that it has, falling back to its first endpoint.
    public func address(of id: BrokerID, listeners: [String]) -> QuorumAddress? {
        guard let voter = self[id] else { return nil }
        return Self.address(in: voter.endpoints, listeners: listeners)
    }

    /// Returns the address for the first of `listeners` found in `endpoints`, falling back to the first endpoint.
    public static func address(in endpoints: [Endpoint], listeners: [String]) -> QuorumAddress? {
        for listener in listeners {
            if let found = endpoints.first(where: { $0.listener == listener }) {
                return found.address
            }
        }
        return endpoints.first?.address
    }
}

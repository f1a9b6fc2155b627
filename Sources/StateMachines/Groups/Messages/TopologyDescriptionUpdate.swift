public import Bytes
public import Model

/// A StreamsGroupTopologyDescriptionUpdate request (KIP-1331), with which a member stores a description of its
/// application's sources, processors and sinks.
public struct TopologyDescriptionUpdate: Equatable, Sendable {
    /// The maximum size of an encoded description. The limit leaves space for the topology in the same log record.
    public static let bytesMax = 512 << 10

    let groupID: Identifier
    let memberID: Identifier
    let topologyEpoch: Int32
    /// The encoded description, which the coordinator stores without interpreting it.
    let description: SharedBytes

    public init(
        groupID: Identifier, memberID: Identifier, topologyEpoch: Int32, description: SharedBytes
    ) {
        self.groupID = groupID
        self.memberID = memberID
        self.topologyEpoch = topologyEpoch
        self.description = description
    }
}

public import Model

/// A topic and its partitions.
public struct TopicImage: Equatable, Sendable {
    public let name: Identifier
    public let id: TopicID
    /// The partitions by index. The controller always numbers them consecutively from 0.
    public internal(set) var partitions = PersistentMap<Int32, PartitionImage>()

    public init(name: Identifier, id: TopicID) {
        self.name = name
        self.id = id
    }

    /// Number of partitions.
    public var partitionCount: Int { partitions.count }

    /// Returns the partition with the given index.
    public func partition(_ number: Int32) -> PartitionImage? { partitions[number] }

    /// Visits all partitions in ascending order. This is faster than iterating `partitions` from another module.
    public func forEachPartition<E: Error>(
        _ body: (Int32, PartitionImage) throws(E) -> Void
    ) throws(E) {
        try partitions.visit(body)
    }
}

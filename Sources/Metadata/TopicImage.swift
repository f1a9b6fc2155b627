public import Model

/// A topic and its partitions.
public struct TopicImage: Equatable, Sendable {
    public let name: Identifier
    public let id: TopicID
    /// By number; numbers are dense from 0 in every topic a controller made.
    public internal(set) var partitions = PersistentMap<Int32, PartitionImage>()

    public init(name: Identifier, id: TopicID) {
        self.name = name
        self.id = id
    }

    /// Number of partitions.
    public var partitionCount: Int { partitions.count }

    /// The partition of that number.
    public func partition(_ number: Int32) -> PartitionImage? { partitions[number] }

    /// Visits all partitions in ascending order. Cheaper than walking `partitions` from another room.
    public func forEachPartition<E: Error>(
        _ body: (Int32, PartitionImage) throws(E) -> Void
    ) throws(E) {
        for (number, partition) in partitions { try body(number, partition) }
    }
}

public import Model

/// The entries of an `OffsetCheckpoint`: one offset for each partition, sorted by partition name.
///
/// A broker collects the entries of all its logs every few seconds. Building this value takes linear time if the input
/// consists of a few sorted runs, and hashes no names.
public struct CheckpointEntries: Equatable, Sendable {
    public struct Entry: Equatable, Sendable {
        public let name: TopicPartition
        public let offset: Offset

        @inlinable public init(_ name: TopicPartition, _ offset: Offset) {
            self.name = name
            self.offset = offset
        }
    }

    public private(set) var sorted: [Entry] = []

    /// Sorts the entries. If a partition has several entries, its last entry counts.
    public init(_ entries: consuming [Entry]) {
        sorted = entries
        guard !sorted.indices.dropFirst().allSatisfy({ sorted[$0 - 1].name < sorted[$0].name })
        else { return }
        sorted.sort { $0.name < $1.name }
        var kept = 0
        for index in sorted.indices
        where index == sorted.count - 1 || sorted[index].name != sorted[index + 1].name {
            sorted.swapAt(kept, index)
            kept += 1
        }
        sorted.removeSubrange(kept...)
    }

    public init(_ offsets: [TopicPartition: Offset]) {
        self.init(offsets.map { Entry($0.key, $0.value) })
    }

    /// Adds or replaces the entry of one partition.
    public mutating func set(_ offset: Offset, of name: TopicPartition) {
        let index = sorted.firstIndexAfter { $0.name >= name }
        if index < sorted.count, sorted[index].name == name { sorted.remove(at: index) }
        sorted.insert(Entry(name, offset), at: index)
    }

    /// Adds the entries of `other`, which replace this value's entries for the same partitions.
    public mutating func merge(_ other: CheckpointEntries) {
        self = sorted.isEmpty ? other : CheckpointEntries(sorted + other.sorted)
    }
}

extension CheckpointEntries: ExpressibleByDictionaryLiteral {
    public init(dictionaryLiteral elements: (TopicPartition, Offset)...) {
        self.init(elements.map { Entry($0, $1) })
    }
}

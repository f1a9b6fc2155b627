/// The `NodeType` codes of a streams topology description (KIP-1331).
public enum TopologyNodeType: Int8, Sendable {
    case source = 1
    case processor = 2
    case sink = 3
}

/// The `TopologyDescriptionStatus` codes of a StreamsGroupDescribe response (KIP-1331).
public enum TopologyDescriptionStatus: Int8, Sendable {
    case notRequested = 0
    case notStored = 1
    /// The coordinator could not read the stored description.
    case error = 2
    case available = 3
}

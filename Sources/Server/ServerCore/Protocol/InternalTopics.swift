public import Model

/// The names of the internal topics in which the coordinators store their state.
public enum InternalTopics {
    public static let offsets: Identifier = .groupOffsetsTopic
    public static let transactions: Identifier = .transactionStateTopic
    public static let shareState: Identifier = .shareGroupStateTopic

    public static func contains(_ name: Identifier) -> Bool {
        // Every Produce request calls this function, and the first byte rules out most names.
        guard name.utf8.first == UInt8(ascii: "_") else { return false }
        return Identifier.coordinatorTopicNames.contains(name)
    }
}

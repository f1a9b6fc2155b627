public import Model

/// The names of the internal topics in which the coordinators store their state.
public enum InternalTopics {
    public static let offsets: Identifier = "__consumer_offsets"
    public static let transactions: Identifier = "__transaction_state"
    public static let shareState: Identifier = "__share_group_state"

    public static func contains(_ name: Identifier) -> Bool {
        name == offsets || name == transactions || name == shareState
    }
}

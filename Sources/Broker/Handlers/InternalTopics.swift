internal import Model

/// The names of the internal topics in which the coordinators store their state.
enum InternalTopics {
    static let offsets: Identifier = "__consumer_offsets"
    static let transactions: Identifier = "__transaction_state"
    static let shareState: Identifier = "__share_group_state"

    static func contains(_ name: Identifier) -> Bool {
        name == offsets || name == transactions || name == shareState
    }
}

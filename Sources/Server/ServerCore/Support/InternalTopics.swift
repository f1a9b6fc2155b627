package import Model

/// The names of the internal topics in which the coordinators store their state.
package enum InternalTopics {
    package static let offsets: Identifier = "__consumer_offsets"
    package static let transactions: Identifier = "__transaction_state"
    package static let shareState: Identifier = "__share_group_state"

    package static func contains(_ name: Identifier) -> Bool {
        name == offsets || name == transactions || name == shareState
    }
}

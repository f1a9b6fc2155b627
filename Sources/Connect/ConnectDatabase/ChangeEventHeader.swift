/// The headers of the two events for an update that changes a row's key.
package enum ChangeEventHeader {
    /// The header of the delete event, which holds the new key.
    package static let newKey = "__debezium.newkey"
    /// The header of the create event, which holds the old key.
    package static let oldKey = "__debezium.oldkey"
    /// The header of a create event that has placeholders because a later event deletes its row.
    package static let superseded = "__martlet.superseded"
}

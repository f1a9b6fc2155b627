/// The headers of the two events for an update that changes a row's key.
package enum ChangeEventHeader {
    /// The name of the header in which the delete event carries the row's new key.
    package static let newKey = "__debezium.newkey"
    /// The name of the header in which the create event carries the row's old key.
    package static let oldKey = "__debezium.oldkey"
    /// The name of the header that marks a create event whose TOAST values could not be read because the row was
    /// deleted.
    package static let superseded = "__martlet.superseded"
}

package import IcebergFormat

/// The table property that permits the sink to maintain a table.
///
/// The value is the table's identity, which consists of the catalog's address and the table's name. A registered or
/// copied table shares files with its original, but has another identity, so the sink does not maintain the copy.
package enum TableOwnership {
    package static let property = "martlet.maintenance.owner"

    /// Returns the properties that the sink adds to a table that it creates.
    package static func properties(identity: String) -> [String: String] { [property: identity] }

    package static func isOwned(_ table: TableMetadata, identity: String) -> Bool {
        table.properties[property] == identity
    }
}

/// A connection through which a tool prepares a database for a capture connector, and removes the connector's objects.
package protocol CapturedDatabase: AnyObject {
    /// Returns the settings and privileges that the connector needs and lacks.
    func unmetRequirements() throws -> [CaptureRequirement]

    /// Returns the tables of the database, including those that the connector's filters omit.
    func allTables() throws -> [TableName]

    /// Returns the partitions that are tables themselves, and whose rows belong to a captured table.
    func partitionsOfCapturedTables() throws -> [(partition: TableName, table: TableName)]

    /// Returns the columns of all tables that the connector's filters select.
    func columns() throws -> [CapturedColumnDescription]

    /// Returns the size of the log that the server keeps for the connector, or nil if it keeps none.
    func retainedLogBytes() throws -> Int64?

    /// Makes the server forget the connector's position. Throws if a task is reading from that position.
    func forgetPosition() throws

    /// Removes the objects that the connector has created, and returns a sentence about each.
    func removeObjects() throws -> [String]
}

/// A setting or a privilege that a capture connector lacks.
package struct CaptureRequirement: Hashable, Sendable {
    /// A sentence about what is missing.
    package let problem: String
    /// The statements or the configuration lines that meet the requirement.
    package let remedy: String
    /// True if the connector can capture the other tables without the requirement.
    package let concernsSomeTables: Bool

    package init(_ problem: String, remedy: String, concernsSomeTables: Bool = false) {
        (self.problem, self.remedy) = (problem, remedy)
        self.concernsSomeTables = concernsSomeTables
    }
}

/// A column of a captured table.
package struct CapturedColumnDescription: Sendable {
    package let table: TableName
    package let name: String
    /// True for a character type, which a mask can replace.
    package let isText: Bool
    /// True if the column is part of a unique key that the connector may use for its record keys.
    package let isKey: Bool

    package init(table: TableName, name: String, isText: Bool, isKey: Bool) {
        (self.table, self.name, self.isText, self.isKey) = (table, name, isText, isKey)
    }
}

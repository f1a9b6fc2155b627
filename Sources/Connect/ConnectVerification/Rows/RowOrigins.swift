/// The position of a row in the scan of a table.
package struct TableRowOrigin: Equatable {
    /// The index of the table among the tables that share a topic.
    let table: Int
    /// The sequence number of the row, which increases in the order in which the table scan reads the rows.
    let number: Int64
    /// The text that identifies the row in a snapshot request. The text is empty if the user did not request a repair.
    let locator: String

    package init(table: Int = 0, number: Int64, locator: String = "") {
        (self.table, self.number, self.locator) = (table, number, locator)
    }
}

/// The partition, offset and timestamp of a record that is compared with a table.
package struct TopicRecordOrigin: Equatable {
    /// A number that identifies the partition among the partitions of all topics.
    let partition: Int
    let offset: Int64
    let timestamp: Int64
    /// True if the record was written around the time of the table scan, so that the scan may not have seen its change.
    let isInWindow: Bool

    package init(partition: Int, offset: Int64, timestamp: Int64, isInWindow: Bool) {
        (self.partition, self.offset) = (partition, offset)
        (self.timestamp, self.isInWindow) = (timestamp, isInWindow)
    }

    /// Returns true if this record is older than `other`. Only timestamps order the records of different partitions.
    func precedes(_ other: TopicRecordOrigin) -> Bool {
        partition == other.partition ? offset < other.offset : timestamp < other.timestamp
    }
}

/// The partition, offset and timestamp of a record that is compared with a table.
package struct TopicRecordOrigin: Equatable {
    /// A number that identifies the partition among the partitions of all topics.
    let partition: Int
    let offset: Int64
    let timestamp: Int64
    /// True if the record was written around the time of the table scan, so that the scan may not have seen its change.
    let isInWindow: Bool
    /// True if this record is an insert or an update that another producer may have written.
    ///
    /// The connector puts its unique ID (`WriterID`) into a header of its records. The value is false if the record has
    /// that ID and belongs to one of the tables that are being verified.
    package var mayBeForeign = false

    package init(partition: Int, offset: Int64, timestamp: Int64, isInWindow: Bool) {
        (self.partition, self.offset) = (partition, offset)
        (self.timestamp, self.isInWindow) = (timestamp, isInWindow)
    }

    /// Returns true if this record is older than `other`. Only timestamps order the records of different partitions.
    func precedes(_ other: TopicRecordOrigin) -> Bool {
        partition == other.partition ? offset < other.offset : timestamp < other.timestamp
    }
}

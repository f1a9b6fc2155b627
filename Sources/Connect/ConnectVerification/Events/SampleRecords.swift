package import Bytes
package import ConnectAPI

/// The transforms and the converters of a connector.
package protocol EventPipeline {
    /// Applies the connector's transforms to `event`. Returns the result, or nil if a transform drops the event.
    func transform(_ event: ConnectRecord) throws(ConnectError) -> ConnectRecord?

    /// Returns the encoded value of a record.
    func encodeValue(of record: ConnectRecord) throws(ConnectError) -> SharedBytes?

    /// Encodes a record, and decodes the result as a consumer does. The header values are not decoded, and stay raw
    /// bytes.
    func encodeAndDecode(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord
}

/// Example records that show what a consumer receives when a row of one table changes (decision 0499). The records are
/// built by passing synthetic change events through the connector's transforms and converters.
struct SampleRecords {
    /// The records that a consumer receives when a sample row is first inserted into the table and then deleted.
    struct Changes {
        let create: ConnectRecord
        /// The record of the delete event, or nil if the transforms drop the event.
        let delete: ConnectRecord?
        /// The tombstone that follows the delete event, or nil if the connector writes no tombstone or the transforms
        /// drop the tombstone.
        let tombstone: ConnectRecord?

        var deletion: [ConnectRecord] { [delete, tombstone].compactMap { $0 } }
    }

    let snapshot: ConnectRecord
    let update: ConnectRecord
    let original: Changes
    /// A variant of the sample records in `original`, with the same table row but different event metadata. The changed
    /// metadata is the time, the position in the database's log, the transaction and the header
    /// `__debezium.context.runId`.
    let withOtherMetadata: Changes
    let withOtherRow: Changes
    /// Three variants of the sample insert record `original.create`. Each variant changes one name: the connector name,
    /// the database name or the table name. Comparing a variant with the original shows which fields and headers
    /// contain that name.
    ///
    /// A variant is omitted if the connector's transforms route it to a different topic.
    let otherOrigins: [(part: RecordOrigin.Part, record: ConnectRecord)]

    /// Four sample Kafka records that each add or update the same table row:
    ///
    /// - The record of a snapshot event.
    /// - The record of an insert.
    /// - The record of the same insert, with a different time and a different position in the database's log.
    /// - The record of an update.
    var writes: [ConnectRecord] { [snapshot, original.create, withOtherMetadata.create, update] }

    /// Builds example change events, such as an insert and an update, for the row in `event`. Then passes these events
    /// through the connector's transforms and converters. Throws a data error if a consumer could not build a copy of
    /// the table from the resulting records.
    ///
    /// - Parameter event: A snapshot event of the table.
    init(event: ConnectRecord, writesTombstones: Bool, pipeline: some EventPipeline)
        throws(ConnectError)
    {
        func transformWrite(_ event: ConnectRecord) throws(ConnectError) -> ConnectRecord {
            guard let record = try pipeline.transform(event) else {
                throw ConnectError(
                    .data, "The transforms drop some inserts, updates or snapshot events.")
            }
            return record
        }
        let (read, updated) = (try transformWrite(event), try transformWrite(event.updateEvent))
        // Reject a record with an unexpected topic before the converters see the record. A converter might register a
        // schema for that topic, although the topic may not exist.
        func convert(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord {
            guard record.topic == read.topic else {
                throw ConnectError(
                    .data, "The transforms select the topic by the contents of an event.")
            }
            return try pipeline.encodeAndDecode(record)
        }
        func changes(of event: ConnectRecord) throws(ConnectError) -> Changes {
            try Changes(
                create: convert(transformWrite(event.createEvent)),
                delete: pipeline.transform(event.deleteEvent).map(convert),
                tombstone: writesTombstones ? pipeline.transform(event.tombstone).map(convert) : nil
            )
        }
        withOtherRow = try changes(of: event.withOtherRow)
        withOtherMetadata = try changes(of: event.withOtherMetadata)
        original = try changes(of: event)
        (snapshot, update) = try (convert(read), convert(updated))
        let origins: [(RecordOrigin.Part, ConnectRecord)] = [
            (.connector, event.fromOtherConnector), (.database, event.fromOtherDatabase),
            (.table, event.fromOtherTable),
        ]
        var otherOrigins: [(part: RecordOrigin.Part, record: ConnectRecord)] = []
        for (part, other) in origins {
            guard let record = try pipeline.transform(other.createEvent), record.topic == read.topic
            else { continue }
            otherOrigins.append((part, try convert(record)))
        }
        self.otherOrigins = otherOrigins
    }
}

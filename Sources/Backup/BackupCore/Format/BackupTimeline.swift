internal import Bytes
package import Model

/// The events that happened before a restore point: topic changes, backup outages and corrections of the backup's
/// clock.
///
/// The timeline is stored in the `BackupState`, so a reader can find earlier data losses without loading the earlier
/// restore points.
///
/// The timeline continues across backup chains. The first restore point of a new chain inherits the events from the
/// older chains that still exist.
package struct BackupTimeline: Equatable, Sendable {
    /// An event between two consecutive restore points.
    package struct Event: Equatable, Sendable {
        /// The type of an event. The raw values are part of the backup format.
        package enum Kind: String, Sendable {
            case added
            /// The topic was deleted or excluded, or the backup lost the permission to read the topic.
            case removed
            /// Another topic with the same name has replaced the topic.
            case recreated
            /// Partitions of the topic were truncated, or were rolled back to an earlier state.
            case rewound
            /// Records were deleted before the topic's retention had expired, either by DeleteRecords or because
            /// someone lowered the retention settings.
            case deletedEarly
            /// Retention deleted a large part of the topic between two restore points: more than half of the topic's
            /// offsets. The records had expired normally.
            case shortened
            /// The summary of the data losses that were dropped from the timeline because of its size limit.
            case unlistedLosses
            /// The backup took no restore point although a point was due.
            case outage
            case clockSetBack
        }

        package let kind: Kind
        /// The number of the backup chain that contains the last restore point before the event.
        var chain: Int64
        /// The event happened between the times `before` and `after`. For most events, these are the times of two
        /// restore points. For the events `outage` and `clockSetBack`, these are the readings of the backup's wall
        /// clock before and after the event.
        package internal(set) var before: Timestamp
        package internal(set) var after: Timestamp
        /// The affected topic, or an empty name if the event does not belong to one topic.
        package internal(set) var topic: Identifier = ""
        var topicID = TopicID.zero
        /// The number of offsets that this timeline event affects.
        ///
        /// If the event only advances log start offsets, as DeleteRecords does, the value is the number of removed
        /// offsets. For other events, the value is the total length (end offset minus start offset) that the affected
        /// partitions had before the event.
        package internal(set) var offsetCount: Int64 = 0
        /// The sum of the affected partitions' end offsets before this event.
        var endOffsetSum: Int64 = 0
        /// The time at which retention would have deleted the records that were lost in this event. From this time on,
        /// the event no longer counts as a data loss. The value is `.none` if no records were lost.
        var lossExpiry = Timestamp.none

        func isLoss(at time: Timestamp) -> Bool { time < lossExpiry }
    }

    /// The maximum number of events in the timeline. Beyond this limit, the oldest events that are not data losses are
    /// dropped first, and then the oldest data losses.
    static let eventsMax = 1_000
    /// The latest time that the backup format can store. As an expiry time, this value means "never expires".
    static let never = Timestamp(1 << 48)

    /// The events of the timeline, keyed by a sequence number that never changes. Each backup object stores only the
    /// entries of this dictionary that have changed since the previous backup object.
    var entries: [Int64: Event] = [:]
    /// The longest time between two restore points that does not count as an outage of the backup.
    var pointDistanceMaxMs: Int64 = 0

    /// The events, oldest first.
    package var events: [Event] { entries.sorted { $0.key < $1.key }.map(\.value) }

    func encodeChanges(since old: Self, to writer: inout ByteWriter) {
        entries.encodeChanges(since: old.entries, to: &writer)
        writer.encode(pointDistanceMaxMs)
    }

    mutating func applyChanges(from reader: inout ByteReader) throws(DecodeError) {
        try entries.applyChanges(from: &reader)
        pointDistanceMaxMs = try reader.number(upTo: Self.never.rawValue)
    }
}

extension BackupTimeline.Event: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        guard let kind = Kind(rawValue: try reader.decode()) else { throw .invalidValue("event") }
        self.init(
            kind: kind, chain: try reader.decode(), before: try reader.decode(),
            after: try reader.decode(), topic: Identifier(try reader.decode() as String),
            topicID: TopicID(try reader.decode()), offsetCount: try reader.decode(),
            endOffsetSum: try reader.decode(), lossExpiry: try reader.decode())
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(kind.rawValue)
        writer.encode(chain)
        writer.encode(before)
        writer.encode(after)
        writer.encode(topic.text)
        writer.encode(topicID.uuid)
        writer.encode(offsetCount)
        writer.encode(endOffsetSum)
        writer.encode(lossExpiry)
    }
}

internal import ConnectAPI
internal import SQLClient

/// A reader of the replication stream that can show the messages that follow the current message.
final class ReplicationReader {
    typealias Message = (event: PostgresReplicationStream.Event, bytes: [UInt8])

    /// The SQLSTATE with which pgoutput reports a missing publication before PostgreSQL 18.
    static let undefinedObjectState = "42704"
    private static let messagesMax = 256
    private static let bytesMax = 1 << 20

    let stream: PostgresReplicationStream
    private let slot: String
    /// Drops the slot, or is nil if only the user may drop the slot.
    private let dropSlot: (() throws -> Void)?
    /// The messages that have been received, and that `read` has not yet returned.
    private var queue: ArraySlice<Message> = []

    init(_ stream: PostgresReplicationStream, slot: String, dropSlot: (() throws -> Void)?) {
        (self.stream, self.slot, self.dropSlot) = (stream, slot, dropSlot)
    }

    /// Reads the next event into `buffer`. Returns nil if none arrives within `limit`.
    func read(into buffer: inout [UInt8], waiting limit: Duration) throws
        -> PostgresReplicationStream.Event?
    {
        guard let next = queue.popFirst() else { return try receive(into: &buffer, waiting: limit) }
        buffer = next.bytes
        if queue.isEmpty { queue = [] }
        return next.event
    }

    /// Returns the next messages that have already arrived. `read` still returns each of them.
    func peek() throws -> [Message] {
        var messages = Array(queue)
        defer { queue = messages[...] }
        var size = messages.reduce(0) { $0 + $1.bytes.count }
        while messages.count < Self.messagesMax, size < Self.bytesMax {
            var bytes: [UInt8] = []
            guard let event = try receive(into: &bytes, waiting: .zero) else { break }
            messages.append((event, bytes))
            size += bytes.count
        }
        return messages
    }

    private func receive(into buffer: inout [UInt8], waiting limit: Duration) throws
        -> PostgresReplicationStream.Event?
    {
        do {
            return try stream.read(into: &buffer, waiting: limit)
        } catch {
            let states = [Self.undefinedObjectState, PostgresReplicationStream.omittedChangesState]
            guard states.contains(error.sqlState ?? "") else { throw error }
            if let dropSlot {
                try dropSlot()
                throw ConnectError(
                    .retriable,
                    "The publication was dropped, as by the restore of a dump, so all tables are copied again."
                )
            }
            throw ConnectError(
                .fatal,
                "The replication slot has a change from before the publication existed, and the server cannot decode "
                    + "that change: \(error)",
                remedy:
                    "If publication.name has changed, restore its old value. Otherwise, run "
                    + "SELECT pg_drop_replication_slot('\(slot)'), and reset the connector's offsets for a new "
                    + "snapshot.")
        }
    }
}

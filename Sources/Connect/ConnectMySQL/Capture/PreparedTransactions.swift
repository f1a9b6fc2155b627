/// The XA transactions that are prepared but not yet committed. The connector emits the change events of such a
/// transaction only after XA COMMIT.
///
/// This state is only a cache. If a transaction is too large or was prepared before the task started, its events are
/// read again from the binlog (docs/design/capture.md).
final class PreparedTransactions {
    /// The events of a committed transaction.
    final class Replay {
        let file: String
        private var events: ArraySlice<BinlogEvent>
        private let reader: BinlogReader?

        fileprivate init(file: String, events: [BinlogEvent], reader: BinlogReader?) {
            (self.file, self.events, self.reader) = (file, events[...], reader)
        }

        /// Returns the next event, or nil if no event arrives within `limit`. The last event has the kind `xaPrepare`.
        func next(waiting limit: Duration) throws -> BinlogEvent? {
            guard let reader else { return events.popFirst() }
            guard !reader.hasEnded else { throw UndecodableEvent.malformed }
            return try reader.next(waiting: limit)
        }
    }

    private struct Transaction {
        var start: BinlogCoordinates
        /// The transaction's events, or nil if the events do not fit into the cache.
        var events: [BinlogEvent]? = []
        var bytes = 0
    }

    private static let cachedBytesMax = 8 << 20
    private static let cachedTransactionsMax = 10_000
    /// The memory that an event needs in addition to its bytes.
    private static let eventOverhead = 128

    private let lookup: any ServerLookup
    private var prepared: [String: Transaction] = [:]
    private var preparing: Transaction?
    private var cachedBytes = 0

    init(lookup: any ServerLookup) { self.lookup = lookup }

    /// True between XA START and the event that prepares the transaction.
    var isPreparing: Bool { preparing != nil }

    func begin(at start: BinlogCoordinates) {
        abandon()
        preparing = Transaction(start: start)
    }

    /// Forgets the transaction that is being prepared.
    func abandon() { cachedBytes -= preparing.take()?.bytes ?? 0 }

    func append(_ event: BinlogEvent) {
        guard preparing?.events != nil else { return }
        let size = event.size + Self.eventOverhead
        guard cachedBytes + size <= Self.cachedBytesMax else {
            cachedBytes -= preparing?.bytes ?? 0
            preparing = preparing.map { Transaction(start: $0.start, events: nil) }
            return
        }
        preparing?.events?.append(event.detached)
        preparing?.bytes += size
        cachedBytes += size
    }

    func prepare(_ id: String, with event: BinlogEvent) {
        append(event)
        rollBack(id)
        if prepared.count < Self.cachedTransactionsMax {
            prepared[id] = preparing.take()
        } else {
            abandon()
        }
    }

    func rollBack(_ id: String) { cachedBytes -= prepared.removeValue(forKey: id)?.bytes ?? 0 }

    /// Returns the events of a transaction whose commit ends at `end`.
    func commit(_ id: String, at end: BinlogCoordinates) throws -> Replay {
        let known = prepared[id]
        rollBack(id)
        if let known, let events = known.events {
            return Replay(file: known.start.file, events: events, reader: nil)
        }
        guard let start = try known?.start ?? lookup.findPreparedTransaction(id, before: end) else {
            throw UndecodableEvent(
                reason:
                    "it commits the XA transaction \(id), whose rows the server has purged from its binlog",
                remedy: "Request a snapshot of the tables that the transaction has changed.")
        }
        return Replay(file: start.file, events: [], reader: try lookup.openScan(at: start))
    }
}

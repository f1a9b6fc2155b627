internal import Controller
internal import Model

/// A queue of controller responses that wait for a commit, in offset order, like Kafka's `DeferredEventQueue`.
struct DeferredResponseQueue {
    /// The maximum number of responses that can wait for a commit. The controller rejects further requests.
    static let countMax = 10_000

    private struct Entry {
        /// The offset that must be committed before the response is sent.
        let offset: Offset
        let deadline: Instant
        /// The completion callback, or nil once the entry has timed out.
        var respond: ((ControllerError?) -> Void)?
    }

    private var entries: [Entry] = []

    var isFull: Bool { entries.count >= Self.countMax }
    var isEmpty: Bool { entries.isEmpty }

    /// The earliest deadline of a waiting response.
    var nextDeadline: Instant? {
        entries.filter { $0.respond != nil }.map(\.deadline).min()
    }

    /// Adds a response. `respond` receives nil once `offset` is committed, or an error if the outcome is unknown.
    mutating func add(
        until offset: Offset, deadline: Instant, _ respond: @escaping (ControllerError?) -> Void
    ) {
        precondition(entries.last.map { $0.offset <= offset } ?? true, "offsets must not decrease")
        entries.append(Entry(offset: offset, deadline: deadline, respond: respond))
    }

    /// Removes and returns the callbacks that waited for offsets up to and including `offset`.
    mutating func removeCommitted(through offset: Offset) -> [(ControllerError?) -> Void] {
        let count = entries.prefix { $0.offset <= offset }.count
        guard count > 0 else { return [] }
        let ready = entries[..<count].compactMap(\.respond)
        entries.removeFirst(count)
        return ready
    }

    /// Removes and returns the callbacks whose deadline has passed.
    mutating func removeExpired(at now: Instant) -> [(ControllerError?) -> Void] {
        var late: [(ControllerError?) -> Void] = []
        for index in entries.indices where entries[index].deadline <= now {
            guard let respond = entries[index].respond else { continue }
            entries[index].respond = nil
            late.append(respond)
        }
        return late
    }

    /// Removes and returns all callbacks.
    mutating func removeAll() -> [(ControllerError?) -> Void] {
        defer { entries = [] }
        return entries.compactMap(\.respond)
    }
}

/// The writes to one store that have not yet reached its changelog or its downstream processors.
///
/// Unlike Kafka's `NamedCache`, this cache holds no clean entries. Reads of clean entries go to the uncommitted writes,
/// the writes of the last commit or the backend's own cache.
final class RecordCache {
    final class Entry {
        var value: StoredValue?
        var context: RecordContext
        /// A counter value from the entry's last update. A flush writes the entries in this order.
        var sequence = 0
        var isDirty = true

        init(value: StoredValue?, context: RecordContext) {
            self.value = value
            self.context = context
        }
    }

    let entries = OrderedByteMap<Entry>()
    private let budget: CacheBudget
    private var usedBytes = 0
    private var nextSequence = 0
    private var isFlushing = false

    private static var entryOverhead: Int { Keyspace.entryOverhead + 128 }

    init(budget: CacheBudget) { self.budget = budget }

    deinit { budget.usedBytes -= usedBytes }

    var isOverBudget: Bool { budget.usedBytes > budget.limit }

    func set(_ value: StoredValue?, for key: [UInt8], context: RecordContext) {
        var growth = value?.byteCount ?? 0
        let entry: Entry
        if let existing = entries.value(for: key) {
            growth -= existing.value?.byteCount ?? 0
            entry = existing
            entry.value = value
            entry.context = context
            entry.isDirty = true
        } else {
            growth += key.count + Self.entryOverhead
            entry = Entry(value: value, context: context)
            entries.set(entry, for: key)
        }
        entry.sequence = nextSequence
        nextSequence += 1
        usedBytes += growth
        budget.usedBytes += growth
    }

    /// Passes each entry to `write`, the least recently updated first. All entries remain readable until the flush
    /// ends, and entries that `write` updates remain in the cache.
    func flush(_ write: ([UInt8], StoredValue?, RecordContext) throws -> Void) rethrows {
        guard !isFlushing, !entries.isEmpty else { return }
        isFlushing = true
        defer { isFlushing = false }
        let sequence = nextSequence
        for (key, entry) in entries.entries().sorted(by: { $0.value.sequence < $1.value.sequence })
        {
            entry.isDirty = false
            try write(key, entry.value, entry.context)
        }
        let updated = sequence == nextSequence ? [] : entries.entries().filter(\.value.isDirty)
        removeAll()
        for (key, entry) in updated.sorted(by: { $0.value.sequence < $1.value.sequence }) {
            set(entry.value, for: key, context: entry.context)
        }
    }

    func removeAll() {
        entries.removeAll()
        budget.usedBytes -= usedBytes
        usedBytes = 0
    }
}

/// The recently used entries of one store (Kafka's `NamedCache`).
///
/// A dirty entry is a write that has not yet reached the store's changelog or its downstream processors. A flush makes
/// the entry clean. A clean entry equals the entry in the store, and serves reads until the `CacheBudget` evicts it.
///
/// A hash table maps each key to a slot. Each used slot belongs to one of two lists. The dirty list is in the order of
/// last updates, in which Kafka flushes entries. The clean list is in the order of last use.
///
/// The cache copies the keys and the written values that it keeps, so that a store can reuse its buffers.
final class RecordCache: EvictableCache {
    private struct Entry {
        var key: [UInt8] = []
        /// The start of `key`, with which a lookup compares a short key without reading the array.
        var prefix = KeyPrefix([])
        /// The value, which is a tombstone if the key was deleted.
        var stored = StoredValue.deletion
        /// The record that caused the last update. Only a dirty entry uses the context.
        var context = RecordContext(timestamp: 0)
        /// The cache's `updateCount` after the last update of the entry, or zero if the entry is clean.
        var update = 0
        /// The memory that is charged to the budget, or zero if the slot holds no entry.
        var byteCount = 0
        var previous = 0
        var next = 0

        var value: StoredValue? { stored.isTombstone ? nil : stored }
    }

    /// The two lists are circular. The raw value is the slot of the list's sentinel.
    private enum List: Int {
        case clean, dirty
    }

    /// The estimated memory of an entry beyond its bytes: a slot, a hash table bucket and two array headers.
    private static var entryOverhead: Int { 272 }
    private static var sentinels: [Entry] { [Entry(), Entry(previous: 1, next: 1)] }

    private let budget: CacheBudget
    private var registration: CacheBudget.Registration?
    private var entries = RecordCache.sentinels
    private var slots = HashIndex()
    private var freeSlots: [Int] = []
    /// The slot of the last read. A write usually follows a read of the same key, and then needs no hash lookup.
    private var lastRead = 0
    /// The slots of the dirty entries in key order. The first range query builds this index, so that a store without
    /// range queries never maintains it.
    private var orderedDirtySlots: OrderedByteMap<Int>?
    private var updateCount = 0
    private var isFlushing = false
    private(set) var dirtyBytes = 0
    private(set) var evictableBytes = 0

    init(budget: CacheBudget) {
        self.budget = budget
        registration = budget.register(self)
    }

    deinit { charge(dirty: -dirtyBytes, clean: -evictableBytes) }

    /// True if the dirty entries of the thread's caches exceed the limit, so that eviction cannot free enough memory.
    var needsFlush: Bool { budget.dirtyBytes > budget.limit }

    // MARK: Reading

    /// Returns nil if the cache has no entry for `key`. The inner optional is nil if the key was deleted.
    func value(for key: [UInt8]) -> StoredValue?? {
        guard let slot = findSlot(of: key) else { return .none }
        lastRead = slot
        if entries[slot].update == 0 { move(slot, toEndOf: .clean) }
        return .some(entries[slot].stored.isTombstone ? nil : entries[slot].stored)
    }

    /// Returns the first `limit` dirty entries of `range`. A nil value is a deletion.
    func dirtyEntries(in range: ByteRange, reversed: Bool, limit: Int)
        -> [(key: [UInt8], value: StoredValue?)]
    {
        let index = orderedDirtySlots ?? OrderedByteMap()
        if orderedDirtySlots == nil {
            for slot in listedSlots(in: .dirty) { index.set(slot, for: entries[slot].key) }
            orderedDirtySlots = index
        }
        return index.entries(in: range, reversed: reversed, limit: limit).map {
            ($0.key, entries[$0.value].value)
        }
    }

    // MARK: Writing

    /// Adds a value that was read from the store, for a key that the cache does not contain.
    func insertClean(_ value: StoredValue, for key: [UInt8]) {
        let slot = insertEntry(for: key.compactCopy())
        entries[slot].stored = value
        entries[slot].byteCount = key.count + value.byteCount + Self.entryOverhead
        charge(dirty: 0, clean: entries[slot].byteCount)
        lastRead = slot
        budget.evictIfNeeded()
    }

    /// Adds or updates a dirty entry. A nil value is a deletion.
    func set(_ value: StoredValue?, for key: [UInt8], context: StoreContext) {
        let isLastRead =
            entries[lastRead].byteCount > 0 && hasKey(key, KeyPrefix(key), in: lastRead)
        let slot = isLastRead ? lastRead : findSlot(of: key) ?? insertEntry(for: key.compactCopy())
        var byteCount = key.count + Self.entryOverhead
        if let value {
            byteCount += value.byteCount
            entries[slot].stored.copy(from: value)
        } else {
            entries[slot].stored = .deletion
        }
        if entries[slot].update == 0 {
            charge(dirty: byteCount, clean: -entries[slot].byteCount)
            orderedDirtySlots?.set(slot, for: entries[slot].key)
        } else {
            charge(dirty: byteCount - entries[slot].byteCount, clean: 0)
        }
        updateCount += 1
        entries[slot].context.copy(from: context)
        entries[slot].update = updateCount
        entries[slot].byteCount = byteCount
        move(slot, toEndOf: .dirty)
        budget.evictIfNeeded()
    }

    /// Makes each dirty entry clean and passes it to `write`, the least recently updated entry first. `write` must add
    /// the entry to the store before it uses any cache. Entries that `write` updates stay dirty.
    func flush(_ write: ([UInt8], StoredValue?, RecordContext) throws -> Void) rethrows {
        guard !isFlushing else { return }
        isFlushing = true
        defer { isFlushing = false }
        let lastUpdate = updateCount
        while let slot = first(in: .dirty), entries[slot].update <= lastUpdate {
            let entry = entries[slot]
            entries[slot].update = 0
            // A clean entry must not keep the headers of an input record in memory.
            entries[slot].context.headers = []
            move(slot, toEndOf: .clean)
            orderedDirtySlots?.remove(entry.key)
            charge(dirty: -entry.byteCount, clean: entry.byteCount)
            try write(entry.key, entry.value, entry.context)
        }
        budget.evictIfNeeded()
    }

    // MARK: Removing

    func evict(bytes: Int) {
        let target = evictableBytes - bytes
        while evictableBytes > target, let slot = first(in: .clean) {
            unlink(slot)
            let entry = exchange(&entries[slot], with: Entry())
            slots.remove(slot, for: HashIndex.hash(of: entry.key))
            freeSlots.append(slot)
            charge(dirty: 0, clean: -entry.byteCount)
        }
        if freeSlots.count > slots.count + 64 { compact() }
    }

    func removeAll() {
        charge(dirty: -dirtyBytes, clean: -evictableBytes)
        resetTables()
    }

    /// Rebuilds the tables without their free slots, so that the memory of a cache shrinks with its entries.
    private func compact() {
        let used = (listedSlots(in: .clean) + listedSlots(in: .dirty)).map { entries[$0] }
        resetTables()
        for var entry in used {
            let slot = insertEntry(for: entry.key)
            (entry.previous, entry.next) = (entries[slot].previous, entries[slot].next)
            entries[slot] = entry
            if entry.update > 0 { move(slot, toEndOf: .dirty) }
        }
    }

    private func resetTables() {
        (entries, slots, freeSlots, lastRead) = (Self.sentinels, HashIndex(), [], 0)
        orderedDirtySlots = nil
    }

    private func charge(dirty: Int, clean: Int) {
        dirtyBytes += dirty
        evictableBytes += clean
        budget.dirtyBytes += dirty
        budget.evictableBytes += clean
    }

    // MARK: Slots and lists

    private func findSlot(of key: [UInt8]) -> Int? {
        let prefix = KeyPrefix(key)
        return slots.position(for: HashIndex.hash(of: key)) { hasKey(key, prefix, in: $0) }
    }

    private func hasKey(_ key: [UInt8], _ prefix: KeyPrefix, in slot: Int) -> Bool {
        if let order = entries[slot].prefix.compare(to: prefix) { return order == 0 }
        return entries[slot].key == key
    }

    /// Adds an empty entry at the end of the clean list, and returns its slot.
    private func insertEntry(for key: [UInt8]) -> Int {
        let slot = freeSlots.popLast() ?? entries.count
        if slot == entries.count { entries.append(Entry()) }
        entries[slot].key = key
        entries[slot].prefix = KeyPrefix(key)
        slots.insert(slot, for: HashIndex.hash(of: key))
        link(slot, toEndOf: .clean)
        return slot
    }

    private func first(in list: List) -> Int? {
        let slot = entries[list.rawValue].next
        return slot == list.rawValue ? nil : slot
    }

    private func listedSlots(in list: List) -> [Int] {
        sequence(first: entries[list.rawValue].next) { self.entries[$0].next }
            .prefix { $0 != list.rawValue }
    }

    private func move(_ slot: Int, toEndOf list: List) {
        unlink(slot)
        link(slot, toEndOf: list)
    }

    private func unlink(_ slot: Int) {
        let (previous, next) = (entries[slot].previous, entries[slot].next)
        entries[previous].next = next
        entries[next].previous = previous
    }

    private func link(_ slot: Int, toEndOf list: List) {
        let last = entries[list.rawValue].previous
        entries[slot].previous = last
        entries[slot].next = list.rawValue
        entries[last].next = slot
        entries[list.rawValue].previous = slot
    }
}

extension StoredValue {
    /// The value of a deleted key. Only versioned stores write tombstones, and they do not use the cache.
    fileprivate static var deletion: StoredValue {
        StoredValue(bytes: [], timestamp: 0, isTombstone: true)
    }
}

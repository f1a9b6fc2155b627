/// The result of a range query, which is read from the store in pages of at most 256 entries.
///
/// An iterator holds no resource and needs no closing. The store may be changed during the iteration. The iterator is
/// not a snapshot: it may or may not return entries that were written ahead of its position.
public final class StoreIterator<Element> {
    private let readNext: () throws -> Element?

    /// Creates an iterator over a scan. `decode` deserializes an entry, or returns nil if the query excludes the entry.
    init(_ cursor: ByteCursor, decode: @escaping ([UInt8], StoredValue) throws -> Element?) {
        var cursor = cursor
        readNext = {
            while let entry = try cursor.next() {
                if let element = try decode(entry.key, entry.value) { return element }
            }
            return nil
        }
    }

    /// Creates an iterator over entries that a cache has returned.
    init<Entry>(cached entries: [Entry], decode: @escaping (Entry) throws -> Element) {
        var remaining = entries.makeIterator()
        readNext = { try remaining.next().map(decode) }
    }

    /// Returns the next element, or nil at the end.
    ///
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func next() throws -> Element? { try readNext() }

    /// Calls `body` with each remaining element.
    /// - Throws: ``StateStoreError``, or the error of a serde or of `body`.
    public func forEach(_ body: (Element) throws -> Void) throws {
        while let element = try next() { try body(element) }
    }

    /// Returns the remaining elements, but no more than `limit`.
    /// - Throws: ``StateStoreError``, or the error of a serde.
    public func collect(limit: Int = .max) throws -> [Element] {
        var elements: [Element] = []
        while elements.count < limit, let element = try next() { elements.append(element) }
        return elements
    }
}

/// A position in a scan over several ranges of backend keys.
struct ByteCursor {
    private let store: ByteStore
    private let committedOnly: Bool
    private let firstTime: Int64?
    private let reversed: Bool
    /// The key ranges that remain to be scanned. The current range is the last element.
    private var ranges: [ByteRange]
    private var page: [(key: [UInt8], value: StoredValue)] = []
    private var position = 0
    /// The number of entries in the next page. The page size starts small, because many queries read only a few
    /// entries.
    private var pageSize: Int

    /// Creates a cursor over `ranges`, which are in ascending order. The cursor may omit windows and sessions before
    /// `firstTime`.
    init(
        _ access: StoreAccess, ranges: [ByteRange], firstTime: Int64? = nil, reversed: Bool,
        pageSize: Int = 16
    ) {
        store = access.store
        store.counters.rangeQueries += 1
        committedOnly = access.isCommittedOnly
        self.firstTime = firstTime
        self.reversed = reversed
        self.ranges = reversed ? ranges : ranges.reversed()
        self.pageSize = pageSize
    }

    mutating func next() throws(StateStoreError) -> (key: [UInt8], value: StoredValue)? {
        while position == page.count {
            guard var range = ranges.popLast() else { return nil }
            let next = try store.scanPage(
                of: range, firstTime: firstTime, reversed: reversed, limit: pageSize,
                committedOnly: committedOnly)
            (page, position) = (next.entries, 0)
            guard let lastKey = next.lastKey else { continue }
            range.advance(past: lastKey, reversed: reversed)
            ranges.append(range)
            pageSize = min(pageSize * 4, 256)
        }
        position += 1
        return page[position - 1]
    }
}

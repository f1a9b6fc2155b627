/// A bounded cache of results that depend only on a schema, such as its JSON text or its transformed schema.
///
/// Repeating the previous lookup costs one pointer comparison. When the cache reaches its capacity, it discards all
/// entries.
public struct SchemaCache<Entry> {
    private let capacity: Int
    private var entries: [Schema: Entry] = [:]
    private var latest: (schema: Schema, entry: Entry)?

    /// Creates an empty cache for at most `capacity` schemas.
    public init(capacity: Int = 1_000) { self.capacity = capacity }

    /// Returns the cached result for `schema`. On a cache miss, calls `compute` and caches its result.
    ///
    /// - Throws: The error of `compute`, which is not cached.
    public mutating func entry(
        for schema: Schema, compute: (Schema) throws(ConnectError) -> Entry
    ) throws(ConnectError) -> Entry {
        if let latest, latest.schema === schema { return latest.entry }
        let entry: Entry
        if let cached = entries[schema] {
            entry = cached
        } else {
            entry = try compute(schema)
            if entries.count >= capacity { entries.removeAll(keepingCapacity: true) }
            entries[schema] = entry
        }
        latest = (schema, entry)
        return entry
    }
}

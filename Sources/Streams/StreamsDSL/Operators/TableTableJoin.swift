import StreamsCore

/// One side of a join of two tables on their keys (Kafka's `KTableKTableAbstractJoin` and its subclasses).
struct TableJoinSide<Key, Value, Other, Result>: Sendable {
    let other: TableView<Key, Other>
    /// True if the join produces a result only for keys that have a row in this table.
    let requiresThis: Bool
    /// True if the join produces a result only for keys that have a row in the other table.
    let requiresOther: Bool
    let joiner: @Sendable (Key, Value?, Other?) throws -> Result?

    /// Returns the joined value, or nil if the rows produce no result.
    func join(_ key: Key, _ value: Value?, _ other: Other?) throws -> Result? {
        if value == nil, requiresThis || other == nil { return nil }
        if other == nil, requiresOther { return nil }
        return try joiner(key, value, other)
    }

    func makeRecordHandler(
        _ context: ProcessorContext<Key, Change<Result>>, isVersioned: Bool, sendsOldValues: Bool
    ) throws -> RecordHandler<Key, Change<Value>> {
        let lookup = try other.open(context)
        return { record in
            guard let key = record.key, let change = record.value else {
                return context.dropForMissingKey()
            }
            if isVersioned, !change.isLatest { return context.dropOutOfOrderUpdate() }
            let row = try lookup(key, .max)
            if row == nil, requiresOther || (change.new == nil && change.old == nil) { return }
            var result = record.withValue(
                Change(
                    new: try join(key, change.new, row?.value),
                    old: sendsOldValues ? try join(key, change.old, row?.value) : nil,
                    isLatest: change.isLatest))
            result.timestamp = max(record.timestamp, row?.timestamp ?? -1)
            try context.forward(result)
        }
    }

    /// Returns a view that computes the join for each lookup.
    func makeTableView(this: TableView<Key, Value>) -> TableView<Key, Result> {
        TableView(stores: this.stores + other.stores) { context in
            let (lookup, lookupOther) = (try this.open(context), try other.open(context))
            return { key, _ in
                let (row, otherRow) = (try lookup(key, .max), try lookupOther(key, .max))
                return try join(key, row?.value, otherRow?.value).map {
                    Timestamped($0, timestamp: max(row?.timestamp ?? -1, otherRow?.timestamp ?? -1))
                }
            }
        }
    }
}

extension ProcessingContext {
    func dropOutOfOrderUpdate() {
        recordDropped("The update is older than the latest version in its table.")
    }
}

import StreamsCore

/// A table whose rows are a function of the rows of another table (Kafka's `KTableFilter`, `KTableMapValues` and
/// `KTableTransformValues`).
struct DerivedTable<Key, Value, NewValue>: Sendable {
    typealias Factory = @Sendable (ProcessingContext) throws -> (Key, Value?) throws -> NewValue?

    let store: StoreSpec<Key, NewValue>?
    let make: Factory

    /// Returns the table's record handler. If `skipsEmptyUpdates` is true, the handler drops deletions of absent rows.
    func makeRecordHandler(
        _ context: ProcessorContext<Key, Change<NewValue>>, sendsOldValues: Bool,
        skipsEmptyUpdates: Bool
    ) throws -> RecordHandler<Key, Change<Value>> {
        let transform = try make(context)
        let table = try store.map {
            try TableStore($0, context: context, sendsOldValues: sendsOldValues)
        }
        return { record in
            guard let key = record.key, let input = record.value else {
                return context.dropForMissingKey()
            }
            var change = Change(new: try transform(key, input.new), isLatest: input.isLatest)
            if sendsOldValues {
                change.old = try table == nil ? transform(key, input.old) : table?.get(key)?.value
            }
            if skipsEmptyUpdates, change.new == nil, change.old == nil { return }
            guard let table else { return try context.forward(record.withValue(change)) }
            try table.put(key, change, at: record.timestamp, headers: record.headers)
        }
    }

    /// Returns a view that computes each row from `parent` on lookup. `stores` names the stores that the function uses.
    func makeTableView(over parent: TableView<Key, Value>, stores: [String]) -> TableView<
        Key, NewValue
    > {
        TableView(stores: parent.stores + stores, history: parent.history) { context in
            let (lookup, transform) = (try parent.open(context), try make(context))
            return { key, time in
                let row = try lookup(key, time)
                return try transform(key, row?.value).map {
                    Timestamped($0, timestamp: row?.timestamp ?? -1)
                }
            }
        }
    }
}

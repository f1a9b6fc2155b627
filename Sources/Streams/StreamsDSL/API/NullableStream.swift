public import Serialization
public import StreamsCore

/// The stateless operators of a ``KStream``, with closures that receive every record, including tombstones.
///
///     let deletions = changes.withNulls.filter { _, value in value == nil }
///
/// Each operator has the same name in the topology as its counterpart in ``KStream``.
public struct NullableStream<Key, Value> {
    @usableFromInline let base: KStream<Key, Value>

    /// Keeps the records for which `isIncluded` returns true.
    @inlinable
    public func filter(
        named: String? = nil, _ isIncluded: @escaping @Sendable (Key?, Value?) throws -> Bool
    ) -> KStream<Key, Value> {
        base.addRecordPreservingStep("KSTREAM-FILTER-", named: named) { record, context in
            if try isIncluded(record.key, record.value) { try context.forward(record) }
        }
    }

    /// Replaces the value of each record.
    @inlinable
    public func mapValues<NewValue>(
        named: String? = nil, _ transform: @escaping @Sendable (Key?, Value?) throws -> NewValue?
    ) -> KStream<Key, NewValue> {
        base.addValueStep("KSTREAM-MAPVALUES-", named: named) {
            (record, context: ProcessorContext<Key, NewValue>) in
            try context.forward(record.withValue(transform(record.key, record.value)))
        }
    }

    /// Replaces each record with one record per value that the closure returns. The key stays the same.
    @inlinable
    public func flatMapValues<NewValue>(
        named: String? = nil, _ transform: @escaping @Sendable (Key?, Value?) throws -> [NewValue?]
    ) -> KStream<Key, NewValue> {
        base.addValueStep("KSTREAM-FLATMAPVALUES-", named: named) {
            (record, context: ProcessorContext<Key, NewValue>) in
            for value in try transform(record.key, record.value) {
                try context.forward(record.withValue(value))
            }
        }
    }

    /// Replaces the key and the value of each record.
    @inlinable
    public func map<NewKey, NewValue>(
        named: String? = nil,
        _ transform: @escaping @Sendable (Key?, Value?) throws -> (NewKey?, NewValue?)
    ) -> KStream<NewKey, NewValue> {
        base.addRekeyingStep("KSTREAM-MAP-", named: named) {
            (record, context: ProcessorContext<NewKey, NewValue>) in
            let (key, value) = try transform(record.key, record.value)
            try context.forward(record.withKey(key).withValue(value))
        }
    }

    /// Replaces each record with the records that `transform` returns.
    @inlinable
    public func flatMap<NewKey, NewValue>(
        named: String? = nil,
        _ transform: @escaping @Sendable (Key?, Value?) throws -> [(NewKey?, NewValue?)]
    ) -> KStream<NewKey, NewValue> {
        base.addRekeyingStep("KSTREAM-FLATMAP-", named: named) {
            (record, context: ProcessorContext<NewKey, NewValue>) in
            for (key, value) in try transform(record.key, record.value) {
                try context.forward(record.withKey(key).withValue(value))
            }
        }
    }

    /// Replaces the key of each record.
    @inlinable
    public func selectKey<NewKey>(
        named: String? = nil, _ select: @escaping @Sendable (Key?, Value?) throws -> NewKey?
    ) -> KStream<NewKey, Value> {
        base.addKeySelectingStep(named: named) {
            (record, context: ProcessorContext<NewKey, Value>) in
            try context.forward(record.withKey(select(record.key, record.value)))
        }
    }

    /// Calls `action` with each record and passes the record on.
    public func peek(
        named: String? = nil, _ action: @escaping @Sendable (Key?, Value?) throws -> Void
    )
        -> KStream<Key, Value>
    {
        base.addRecordPreservingStep("KSTREAM-PEEK-", named: named) { record, context in
            try action(record.key, record.value)
            try context.forward(record)
        }
    }

    /// Calls `action` with each record.
    public func forEach(
        named: String? = nil, _ action: @escaping @Sendable (Key?, Value?) throws -> Void
    ) {
        _ = base.addStep("KSTREAM-FOREACH-", named: named) {
            (record, _: ProcessorContext<Never, Never>) in
            try action(record.key, record.value)
        }
    }

    /// Groups the records by a new key. See ``KStream/groupBy(named:key:value:_:)``.
    public func groupBy<NewKey>(
        named: String? = nil, key: Serde<NewKey>? = nil, value: Serde<Value>? = nil,
        _ select: @escaping @Sendable (Key?, Value?) throws -> NewKey?
    ) -> KGroupedStream<NewKey, Value> {
        selectKey(named: named, select).groupByKey(named: named, key: key, value: value)
    }
}

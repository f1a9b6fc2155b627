import Serialization
import StreamsCore

/// The processors of a foreign-key join (KIP-213).
///
/// The left table sends a subscription to the task that owns each row's foreign key. That task responds with the
/// matching row of the right table, and responds again whenever that row changes. Each response carries the hash of the
/// left value, so that the join can drop a response to an outdated subscription.
struct ForeignKeyJoin<Key, Value, ForeignKey, ForeignValue, Result>: Sendable {
    typealias Response = SubscriptionResponse<ForeignValue>

    let isLeftJoin: Bool
    let subscriptionTopic: String
    let storeName: String
    let left: SerdePair<Key, Value>
    let right: SerdePair<ForeignKey, ForeignValue>
    let foreignKey: @Sendable (Key, Value) throws -> ForeignKey?
    let joiner: @Sendable (Key, Value, ForeignValue?) throws -> Result?

    /// Returns the processor that turns updates of the left table into subscriptions.
    func makeSubscriptionSender(
        _ context: ProcessorContext<ForeignKey, Subscription>, isVersioned: Bool
    ) throws
        -> RecordHandler<Key, Change<Value>>
    {
        let (keys, foreignKeys, values) = try makeTopicSerdes(in: context)
        return { record in
            guard let key = record.key, let change = record.value else {
                return context.dropForMissingKey()
            }
            if isVersioned, !change.isLatest { return context.dropOutOfOrderUpdate() }
            if change.new == nil, change.old == nil { return }
            let headers = record.headers
            let old = try change.old.flatMap { try foreignKey(key, $0) }
            let new = try change.new.flatMap { try foreignKey(key, $0) }
            var subscription = Subscription(
                instruction: .respondAlways,
                hash: try change.new.map { murmur3(try values.encode($0, headers: headers)) },
                primaryKey: try keys.encode(key, headers: headers),
                primaryPartition: context.taskID.partition)
            func send(_ instruction: Subscription.Instruction, to key: ForeignKey?) throws {
                subscription.instruction = instruction
                try context.forward(record.withKey(key).withValue(subscription))
            }
            if !isLeftJoin, new == nil {
                if change.new != nil {
                    context.recordDropped("The foreign-key extractor returned null for the row.")
                }
                if old != nil { try send(.unsubscribeAndRespond, to: old) }
                return
            }
            let hasMoved =
                try old.map { old in
                    try foreignKeys.encode(old, headers: headers)
                        != new.map { try foreignKeys.encode($0, headers: headers) }
                } ?? false
            if hasMoved { try send(.unsubscribe, to: old) }
            try send(isLeftJoin || hasMoved ? .respondAlways : .respondIfFound, to: new)
        }
    }

    /// Returns the processor that saves incoming subscriptions in the subscription store.
    func makeSubscriptionReceiver(_ context: ProcessorContext<ForeignKey, Subscription>) throws
        -> RecordHandler<ForeignKey, Subscription>
    {
        let store: KeyValueStore<[UInt8], Subscription> = try context.store(named: storeName)
        let foreignKeys = try makeTopicSerdes(in: context).foreignKeys
        return { record in
            guard let subscription = record.value,
                record.key != nil || subscription.instruction == .respondAlways
            else { return context.dropForMissingKeyOrValue() }
            if let key = record.key {
                let prefix = Self.subscriptionKeyPrefix(
                    try foreignKeys.encode(key, headers: record.headers))
                let isRemoved =
                    subscription.instruction == .unsubscribe
                    || subscription.instruction == .unsubscribeAndRespond
                try store.put(prefix + subscription.primaryKey, isRemoved ? nil : subscription)
            }
            try context.forward(record)
        }
    }

    /// Returns the processor that responds to a new subscription with the matching row of the right table.
    func makeSubscriptionResponder(
        _ context: ProcessorContext<Key, Response>, from table: TableView<ForeignKey, ForeignValue>
    )
        throws -> RecordHandler<ForeignKey, Subscription>
    {
        let lookup = try table.open(context)
        let keys = try makeTopicSerdes(in: context).keys
        return { record in
            guard let subscription = record.value, subscription.instruction != .unsubscribe else {
                return
            }
            let row = try record.key.flatMap { try lookup($0, .max) }
            if subscription.instruction == .respondIfFound, row == nil { return }
            let response = Response(
                hash: subscription.hash,
                value: subscription.instruction == .unsubscribeAndRespond ? nil : row?.value,
                primaryPartition: subscription.primaryPartition)
            try context.forward(
                StreamRecord(
                    key: keys.decode(subscription.primaryKey, headers: record.headers),
                    value: response, timestamp: max(record.timestamp, row?.timestamp ?? -1),
                    headers: record.headers))
        }
    }

    /// Returns the processor that sends an update of the right table to all of its subscribers.
    func makeForeignUpdatePublisher(_ context: ProcessorContext<Key, Response>, isVersioned: Bool)
        throws
        -> RecordHandler<ForeignKey, Change<ForeignValue>>
    {
        let store: KeyValueStore<[UInt8], Subscription> = try context.store(named: storeName)
        let (keys, foreignKeys, _) = try makeTopicSerdes(in: context)
        return { record in
            guard let key = record.key, let change = record.value else {
                return context.dropForMissingKey()
            }
            if isVersioned, !change.isLatest { return context.dropOutOfOrderUpdate() }
            let prefix = Self.subscriptionKeyPrefix(
                try foreignKeys.encode(key, headers: record.headers))
            try store.prefixScan(prefix).forEach { entry in
                let response = Response(
                    hash: entry.value.hash, value: change.new,
                    primaryPartition: entry.value.primaryPartition)
                let key = try keys.decode(entry.value.primaryKey, headers: record.headers)
                try context.forward(record.withKey(key).withValue(response))
            }
        }
    }

    /// Returns the processor that joins a response with the current left row.
    func makeResponseResolver(
        _ context: ProcessorContext<Key, Result>, with table: TableView<Key, Value>
    ) throws
        -> RecordHandler<Key, Response>
    {
        let lookup = try table.open(context)
        let values = try makeTopicSerdes(in: context).values
        return { record in
            guard let key = record.key, let response = record.value else {
                return context.dropForMissingKeyOrValue()
            }
            let row = try lookup(key, .max)?.value
            let hash = try row.map { murmur3(try values.encode($0, headers: record.headers)) }
            guard hash == response.hash else {
                return context.recordDropped(
                    "The foreign-key response is outdated, because the left row has changed.")
            }
            var result: Result?
            if let row, isLeftJoin || response.value != nil {
                result = try joiner(key, row, response.value)
            }
            try context.forward(record.withValue(result))
        }
    }

    /// Returns the prefix of the subscription store's keys for one foreign key. The primary key follows the prefix.
    private static func subscriptionKeyPrefix(_ foreignKey: [UInt8]) -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(sized: foreignKey)
        return bytes
    }

    /// Returns the serdes, each bound to its own pseudo-topic as in Kafka, so that each has its own schema subject.
    private func makeTopicSerdes(in context: ProcessingContext) throws -> (
        keys: TopicSerde<Key>, foreignKeys: TopicSerde<ForeignKey>, values: TopicSerde<Value>
    ) {
        let user = "Topic \(subscriptionTopic)"
        let (key, value) = try left.requireSerde(by: user)
        let foreignKey = try right.key.requireSerde(by: user)
        return (
            TopicSerde(key, topic: subscriptionTopic + "-pk", isKey: true, in: context),
            TopicSerde(foreignKey, topic: subscriptionTopic + "-fk", isKey: true, in: context),
            TopicSerde(value, topic: subscriptionTopic + "-vh", isKey: false, in: context)
        )
    }
}

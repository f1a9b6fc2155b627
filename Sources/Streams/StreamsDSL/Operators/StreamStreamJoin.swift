import Serialization
import StreamsCore

/// The type of a join, which determines the sides whose unmatched records appear in the result.
enum JoinType: Sendable {
    case inner, left, outer
}

/// The settings of a windowed join of two streams (Kafka's `KStreamKStreamJoin`).
struct StreamStreamJoin<Key, Left, Right, Result>: Sendable {
    typealias Context = ProcessorContext<Key, Result>

    let type: JoinType
    let window: JoinWindow
    let leftStore: String
    let rightStore: String
    /// The store of the records that have no match yet. An inner join does not use it.
    let unmatchedStore: String
    let serdes: (key: Serde<Key>, left: Serde<Left>, right: Serde<Right>)
    let joiner: @Sendable (Key?, Left?, Right?) throws -> Result?

    /// Returns the processor that adds each record of one side to its window store, after the join has processed it.
    static func makeWindowStoreHandler<Value>(
        storeName: String, context: ProcessorContext<Key, Value>
    )
        throws -> RecordHandler<Key, Value>
    {
        let store: WindowStore<Key, Value> = try context.store(named: storeName)
        return { record in
            try context.forward(record)
            guard let key = record.key else { return }
            try store.put(
                key, record.value, windowStart: record.timestamp, timestamp: record.timestamp,
                headers: record.headers)
        }
    }

    func makeLeftHandler(_ context: Context) throws -> RecordHandler<Key, Left> {
        try makeRecordHandler(context, isLeft: true, encode: serdes.left, join: joiner)
    }

    func makeRightHandler(_ context: Context) throws -> RecordHandler<Key, Right> {
        try makeRecordHandler(context, isLeft: false, encode: serdes.right) {
            try joiner($0, $2, $1)
        }
    }

    private func makeRecordHandler<Value, Other>(
        _ context: Context, isLeft: Bool, encode serde: Serde<Value>,
        join: @escaping (Key?, Value?, Other?) throws -> Result?
    ) throws -> RecordHandler<Key, Value> {
        let others: WindowStore<Key, Other> = try context.store(
            named: isLeft ? rightStore : leftStore)
        let (before, after) = isLeft ? (window.before, window.after) : (window.after, window.before)
        let keepsUnmatched = type == .outer || (type == .left && isLeft)
        let unmatched =
            try type == .inner
            ? nil
            : context.sharedObject(unmatchedStore) { try UnmatchedRecords(self, context: context) }
        let values = TopicSerde(
            serde, topic: unmatchedStore + "-changelog", isKey: false, in: context)
        return { record in
            let time = record.timestamp
            unmatched?.observeTimestamp(time)
            if keepsUnmatched, record.key == nil, record.value != nil {
                return try context.forward(record.withValue(join(nil, record.value, nil)))
            }
            guard let key = record.key, let value = record.value else {
                return context.dropForMissingKeyOrValue()
            }
            try unmatched?.emitUnmatchedIfDue(
                at: time, after: after, headers: record.headers, to: context)
            let last = max(time.saturatingAdd(after), 0)
            let matches = try others.fetch(
                key, from: max(time.saturatingSubtract(before), 0), through: last)
            var hasMatch = false
            while let match = try matches.next() {
                hasMatch = true
                try unmatched?.remove(key, at: match.key.window.start, isLeft: !isLeft)
                var result = record.withValue(try join(key, value, match.value))
                result.timestamp = max(time, match.key.window.start)
                try context.forward(result)
            }
            guard !hasMatch, keepsUnmatched, let unmatched else { return }
            if last < unmatched.streamTime {
                try context.forward(record.withValue(join(key, value, nil)))
            } else {
                let bytes = try values.encode(value, headers: record.headers)
                try unmatched.add(key, bytes, at: time, isLeft: isLeft)
            }
        }
    }

    /// Returns the processor that joins a stream with itself through one store (KIP-862).
    func makeSelfJoinHandler(_ context: Context) throws -> RecordHandler<Key, Left> {
        guard let join = joiner as? @Sendable (Key?, Left?, Left?) throws -> Result? else {
            throw ProcessorError("The two sides of a self-join have different value types.")
        }
        let store: WindowStore<Key, Left> = try context.store(named: leftStore)
        var streamTime: Int64 = -1
        return { record in
            guard let key = record.key, let value = record.value else {
                return context.dropForMissingKeyOrValue()
            }
            let time = record.timestamp
            func emitJoinResult(_ left: Left, _ right: Left, otherTime: Int64) throws {
                var result = record.withValue(try join(key, left, right))
                result.timestamp = max(time, otherTime)
                try context.forward(result)
            }
            func fetchMatches(before: Int64, after: Int64) throws -> StoreIterator<
                StoreEntry<Windowed<Key>, Left>
            > {
                try store.fetch(
                    key, from: max(time.saturatingSubtract(before), 0),
                    through: max(time.saturatingAdd(after), 0))
            }
            streamTime = max(streamTime, time)
            var needsSelfMatch = time > (streamTime - window.retention).saturatingAdd(1)
            try fetchMatches(before: window.before, after: window.after).forEach {
                try emitJoinResult(value, $0.value, otherTime: $0.key.window.start)
            }
            try fetchMatches(before: window.after, after: window.before).forEach { match in
                if needsSelfMatch, match.key.window.start > time {
                    needsSelfMatch = false
                    try emitJoinResult(value, value, otherTime: time)
                }
                try emitJoinResult(match.value, value, otherTime: match.key.window.start)
            }
            if needsSelfMatch { try emitJoinResult(value, value, otherTime: time) }
        }
    }
}

/// The records of a left or outer join that wait for a match. Both sides of the join share one instance per task.
///
/// A store key is `time ‖ side ‖ key`, and a store value is a list of `side ‖ value`. `side` is 1 for the left stream.
private final class UnmatchedRecords<Key, Left, Right, Result> {
    private(set) var streamTime: Int64 = -1
    private let join: StreamStreamJoin<Key, Left, Right, Result>
    private let store: KeyValueStore<[UInt8], [[UInt8]]>
    private let keys: TopicSerde<Key>
    private let leftValues: TopicSerde<Left>
    private let rightValues: TopicSerde<Right>
    private var throttle: EmitThrottle
    /// An estimate of the earliest unmatched record's timestamp. As in Kafka, the estimate decides when to scan.
    private var minTime = Int64.max

    init(_ join: StreamStreamJoin<Key, Left, Right, Result>, context: ProcessorContext<Key, Result>)
        throws
    {
        let topic = join.unmatchedStore + "-changelog"
        self.join = join
        store = try context.store(named: join.unmatchedStore)
        keys = TopicSerde(join.serdes.key, topic: topic, isKey: true, in: context)
        leftValues = TopicSerde(join.serdes.left, topic: topic, isKey: false, in: context)
        rightValues = TopicSerde(join.serdes.right, topic: topic, isKey: false, in: context)
        throttle = EmitThrottle(context)
        context.onQuietInput { [self] time in
            observeTimestamp(time)
            try emitClosedRecords(headers: [], to: context)
        }
    }

    func observeTimestamp(_ time: Int64) { streamTime = max(streamTime, time) }

    func add(_ key: Key, _ value: [UInt8], at time: Int64, isLeft: Bool) throws {
        minTime = min(minTime, time)
        let key = try storeKey(key, at: time, isLeft: isLeft)
        try store.put(key, (store.get(key) ?? []) + [[isLeft ? 1 : 0] + value])
    }

    func remove(_ key: Key, at time: Int64, isLeft: Bool) throws {
        guard isLeft || join.type == .outer else { return }
        let key = try storeKey(key, at: time, isLeft: isLeft)
        if try store.get(key) != nil { try store.put(key, nil) }
    }

    func emitUnmatchedIfDue(
        at time: Int64, after: Int64, headers: [RecordHeader],
        to context: ProcessorContext<Key, Result>
    ) throws {
        // As in Kafka, the sum overflows while `minTime` is unknown, which forces a scan that finds restored records.
        guard time == streamTime, minTime &+ after &+ join.window.grace < streamTime,
            throttle.permitsEmission(at: context.wallClockTime)
        else { return }
        try emitClosedRecords(headers: headers, to: context)
    }

    private func emitClosedRecords(
        headers: [RecordHeader], to context: ProcessorContext<Key, Result>
    )
        throws
    {
        minTime = .max
        var isOpen = (left: false, right: false)
        let entries = store.all()
        while let entry = try entries.next() {
            guard entry.key.count >= 9 else {
                throw SerializationError(
                    "A key of store \(join.unmatchedStore) is too short to contain a timestamp.")
            }
            let (time, isLeft) = (entry.key.int64(at: 0), entry.key[8] == 1)
            minTime = time
            if isOpen.left, isOpen.right { return }
            let end = time.saturatingAdd(isLeft ? join.window.after : join.window.before)
            guard end.saturatingAdd(join.window.grace) < streamTime else {
                if isLeft { isOpen.left = true } else { isOpen.right = true }
                continue
            }
            let key = try keys.decode(Array(entry.key[9...]))
            for tagged in entry.value {
                let bytes = Array(tagged.dropFirst())
                let result =
                    try isLeft
                    ? join.joiner(key, leftValues.decode(bytes), nil)
                    : join.joiner(key, nil, rightValues.decode(bytes))
                try context.forward(
                    StreamRecord(key: key, value: result, timestamp: time, headers: headers))
            }
            try store.put(entry.key, nil)
        }
    }

    private func storeKey(_ key: Key, at time: Int64, isLeft: Bool) throws -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(int64: time)
        bytes.append(isLeft ? 1 : 0)
        return try bytes + keys.encode(key)
    }
}

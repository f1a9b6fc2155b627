import Serialization
import StreamsCore
import StreamsDSL

/// An interpreter that translates the operators of a test case into DSL calls.
struct CaseInterpreter {
    typealias Operator = DifferentialCase.Operator
    typealias Stream = KStream<String, String>
    typealias Table = KTable<String, String>
    typealias WindowedTable = KTable<Windowed<String>, String>

    struct UnknownOperator: Error { let name: String }

    private let builder: StreamsBuilder
    private var results: [Any] = []
    private var position: Int { results.count }

    static func topology(of test: DifferentialCase) throws -> Topology {
        let options = StreamsBuilderOptions(
            storeType: test.inMemory ? .inMemory : .persistent, storesHeaders: test.headers,
            optimizations: test.optimize ? .all : [])
        var interpreter = CaseInterpreter(builder: StreamsBuilder(options))
        for op in test.operators { interpreter.results.append(try interpreter.applyOperator(op)) }
        let used = Set(test.operators.flatMap(\.in))
        for (index, result) in interpreter.results.enumerated() where !used.contains(index) {
            (result as? Stream)?.to("out\(index)")
            (result as? Table)?.toStream().to("out\(index)")
            (result as? WindowedTable)?.toStream().to("out\(index)")
        }
        return try interpreter.builder.build()
    }

    private func input<T>(_ op: Operator, _ index: Int) throws -> T {
        guard let input = results[op.in[index]] as? T else { throw UnknownOperator(name: op.op) }
        return input
    }

    private func applyOperator(_ op: Operator) throws -> Any {
        let topic = op.topic ?? ""
        switch op.op {
        case "stream":
            let topics: SourceTopics = op.pattern == true ? .pattern(topic + "x?") : [topic]
            return builder.stream(topics, key: .string, value: .string, named: op.name)
        case "table": return builder.table(topic, as: op.materialized(), named: op.name) as Table
        case "globalTable":
            return builder.globalTable(
                topic, key: .string, value: .string, as: op.materialized(), named: op.name)
        case "windowedToStream":
            let table: WindowedTable = try input(op, 0)
            return table.toStream(named: op.name).selectKey { key, _ in
                newKey(key.map { "\($0.key)\($0.window.start)\($0.window.end)" })
            }
        case "suppressFinal":
            return try (input(op, 0) as WindowedTable).suppressUntilWindowCloses(named: op.name)
        case "windowedJoin":
            let table: WindowedTable = try input(op, 0)
            return applyJoin(op, table.filter { passesFilter(nil, $1) }, table)
        default:
            if let stream = results[op.in[0]] as? Stream {
                return try applyOperator(op, to: stream)
            }
            return try applyOperator(op, to: input(op, 0) as Table)
        }
    }

    private func applyOperator(_ op: Operator, to stream: Stream) throws -> Any {
        let (name, nulls) = (op.name, op.nulls ?? false)
        switch op.op {
        case "filter":
            return stream.filter(named: name) { $1 == nil && !nulls || passesFilter($0, $1) }
        case "filterNot":
            return stream.filterNot(named: name) { $1 != nil && passesFilter($0, $1) }
        case "map": return stream.map(named: name) { (newKey($1), newValue($1)) }
        case "selectKey": return stream.selectKey(named: name) { newKey($1) }
        case "mapValues":
            return stream.mapValues(named: name) { $0 == nil && !nulls ? nil : newValue($0) }
                as Stream
        case "flatMap":
            return stream.flatMap(named: name) {
                $1 == nil && !nulls ? [] : [("a", concat($1, "f", $0)), ("b", concat($1, "g", $0))]
            } as Stream
        case "flatMapValues":
            return stream.flatMapValues(named: name) {
                $0 == nil && !nulls ? [nil] : flatMappedValues($0)
            } as Stream
        case "peek": return stream.peek(named: name) { _, _ in }
        case "forEach": return stream.forEach(named: name) { _, _ in }
        case "print": return stream.print(named: name) { _ in }
        case "route":
            return stream.route(named: name) { record, _ in "route\(checksum(record.value) % 2)" }
        case "merge": return stream.merge(try input(op, 1), named: name)
        case "split": return applySplit(op, stream)
        case "repartition":
            return stream.repartition(named: name, partitions: name == nil ? nil : 1)
        case "process", "processValues": return applyProcessor(op, stream)
        case "toTable": return stream.toTable(as: op.materialized(), named: name)
        case "aggregate", "windowAggregate": return applyAggregation(op, op.group(stream))
        case "cogroup", "windowCogroup": return try applyCogroup(op, stream)
        default: return try applyJoin(op, stream)
        }
    }

    private func applySplit(_ op: Operator, _ stream: Stream) -> Stream {
        let split = stream.split(named: op.name)
        let nulls = op.nulls ?? false
        let first = split.branch { ($1 != nil || nulls) && !passesFilter($0, $1) }
        _ = split.branch(named: "second") { $1 != nil && checksum($1) % 4 == 0 }
        let rest = split.defaultBranch()
        first.to("first\(position)")
        return rest
    }

    private func applyProcessor(_ op: Operator, _ stream: Stream) -> Stream {
        let store = Stores.keyValue("p\(position)", key: .string, value: .string).inMemory()
        guard op.op == "process" else {
            return stream.processValues(stores: [store], named: op.name) {
                PreviousValueProcessor(context: $0, values: try $0.store(store))
            }
        }
        return stream.process(stores: [store], named: op.name) {
            (context: ProcessorContext<String, String>) in
            let values = try context.store(store)
            return ClosureProcessor<String, String> { record in
                try context.forward(
                    StreamRecord(
                        key: newKey(record.value),
                        value: values.swapStoredValue(record.key, record.value),
                        timestamp: record.timestamp + 1, headers: record.headers))
            }
        }
    }

    private func countsAsText<Key>(_ counts: KTable<Key, Int64>) -> KTable<Key, String> {
        counts.mapValues(as: Materialized()) { String($0) }
    }

    private func applyAggregation(_ op: Operator, _ group: KGroupedStream<String, String>) -> Any {
        if op.twice == true { group.count().toStream().to("twice\(position)") }
        let (name, store): (_, Materialized<String, String>?) = (op.name, op.materialized())
        let add: @Sendable (String, String?, String) -> String? = { _, value, sum in
            guard let value else { return concat(sum, "+", nil) }
            return addToAggregate(value, to: sum)
        }
        let reduce: @Sendable (String, String?) -> String? = { [nulls = op.nulls] sum, value in
            guard let value else { return nulls == true ? nil : sum }
            return concat(sum, "r", value)
        }
        guard let windows = op.windows else {
            if op.function == "count" {
                return countsAsText(group.count(as: op.materialized(), named: name))
            }
            if op.function == "reduce" {
                return group.reduce(as: store, named: name) { concat($0, "r", $1) }
            }
            return group.aggregate(from: "i", as: store, named: name, add)
        }
        let emit: EmitStrategy = windows.onClose ? .onWindowClose : .onUpdate
        guard let time = windows.time else {
            let sessions = group.sessions(by: windows.sessions, emit: emit)
            if op.function == "count" {
                return countsAsText(sessions.count(as: op.materialized(), named: name))
            }
            if op.function == "reduce" { return sessions.reduce(as: store, named: name, reduce) }
            return sessions.aggregate(
                from: "i", as: store, named: name, add, merge: { concat($1, "|", $2) })
        }
        let windowed = group.windowed(by: time, emit: emit)
        if op.function == "count" {
            return countsAsText(windowed.count(as: op.materialized(), named: name))
        }
        if op.function == "reduce" { return windowed.reduce(as: store, named: name, reduce) }
        return windowed.aggregate(from: "i", as: store, named: name, add)
    }

    private func applyCogroup(_ op: Operator, _ stream: Stream) throws -> Any {
        let (first, second) = (
            op.group(stream, suffix: "a"), op.group(try input(op, 1), suffix: "b")
        )
        let both = first.cogroup(from: "i") { _, value, sum in
            if let value { addToAggregate(value, to: sum) } else { sum }
        }.cogroup(second) { [nulls = op.nulls] in
            $1 == nil && nulls != true ? $2 : concat($2, "*", $1)
        }
        guard let windows = op.windows else {
            return both.aggregate(as: op.materialized(), named: op.name)
        }
        if let time = windows.time {
            return both.aggregateWindows(time, as: op.materialized(), named: op.name)
        }
        return both.aggregateSessions(windows.sessions, as: op.materialized(), named: op.name) {
            concat($1, "|", $2)
        }
    }

    private func applyJoin(_ op: Operator, _ stream: Stream) throws -> Stream {
        let joiner: @Sendable (String?, String?, String?) -> String? = { joinValues($1, $2) }
        let grace = op.grace.map { Duration.milliseconds($0) }
        switch (op.op, op.type) {
        case ("globalJoin", let type):
            let table: GlobalKTable<String, String> = try input(op, 1)
            if type == "inner" {
                return stream.join(global: table, on: { newKey($1) }, named: op.name, joiner)
            }
            return stream.leftJoin(global: table, on: { newKey($1) }, named: op.name, joiner)
        case ("streamTableJoin", "inner"):
            return stream.join(
                table: try input(op, 1) as Table, grace: grace, named: op.name, joiner)
        case ("streamTableJoin", _):
            return stream.leftJoin(
                table: try input(op, 1) as Table, grace: grace, named: op.name, joiner)
        case ("streamJoin", let type):
            let other: Stream = try input(op, 1)
            let window = JoinWindow(
                before: .milliseconds(op.before ?? 0), after: .milliseconds(op.after ?? 0),
                grace: grace ?? .zero)
            let settings = StreamJoined<String, String, String>(
                name: op.name, storeName: op.store?.name,
                changelog: op.store?.logged == false ? .disabled : .enabled())
            if type == "inner" {
                return stream.join(stream: other, window: window, with: settings, joiner)
            }
            if type == "left" {
                return stream.leftJoin(stream: other, window: window, with: settings, joiner)
            }
            return stream.outerJoin(stream: other, window: window, with: settings, joiner)
        default: throw UnknownOperator(name: op.op)
        }
    }

    private func applyOperator(_ op: Operator, to table: Table) throws -> Any {
        let (name, store): (_, Materialized<String, String>?) = (op.name, op.materialized())
        switch op.op {
        case "toStream": return table.toStream(named: name)
        case "tableFilter": return table.filter(as: store, named: name) { passesFilter($0, $1) }
        case "tableMapValues": return table.mapValues(as: store, named: name) { newValue($0) }
        case "transformValues":
            return table.transformValues(as: store, named: name) { _ in
                { key, value in value.map { concat($0, "t", key) } }
            }
        case "suppress":
            let buffer = SuppressionBuffer(
                maxRecords: op.maxRecords ?? .max, maxBytes: op.maxBytes ?? .max,
                whenFull: .emitEarly)
            return table.suppress(for: .milliseconds(op.delay ?? 0), buffer: buffer, named: name)
        case "tableAggregate": return applyAggregation(op, table)
        case "tableJoin": return applyJoin(op, table, try input(op, 1))
        case "foreignJoin":
            let (other, settings) = (
                try input(op, 1) as Table, TableJoined<String, String>(name: name)
            )
            if op.type == "inner" {
                return table.join(foreign: other, on: { newKey($1) }, with: settings, as: store) {
                    joinValues($1, $2)
                }
            }
            return table.leftJoin(foreign: other, on: { newKey($1) }, with: settings, as: store) {
                joinValues($1, $2)
            }
        default: throw UnknownOperator(name: op.op)
        }
    }

    private func applyAggregation(_ op: Operator, _ table: Table) -> Table {
        let group: KGroupedTable<String, String> = table.groupBy(named: op.group) {
            (op.rekey == true ? newKey($1) : "all", newValue($1))
        }
        if op.twice == true { group.count().toStream().to("twice\(position)") }
        if op.function == "count" {
            return countsAsText(group.count(as: op.materialized(), named: op.name))
        }
        if op.function == "reduce" {
            return group.reduce(
                as: op.materialized(), named: op.name, add: { concat($0, "r", $1) },
                subtract: { concat($0, "-", $1) })
        }
        return group.aggregate(
            from: "i", as: op.materialized(), named: op.name, add: { addToAggregate($1, to: $2) },
            subtract: { concat($2, "-", $1) })
    }

    private func applyJoin<Key>(
        _ op: Operator, _ left: KTable<Key, String>, _ right: KTable<Key, String>
    )
        -> KTable<Key, String>
    {
        let store: Materialized<Key, String>? = op.materialized()
        if op.type == "inner" {
            return left.join(right, as: store, named: op.name) { joinValues($1, $2) }
        }
        if op.type == "left" {
            return left.leftJoin(right, as: store, named: op.name) { joinValues($1, $2) }
        }
        return left.outerJoin(right, as: store, named: op.name) { joinValues($1, $2) }
    }
}

/// A processor that prefixes each value with the previous value of the same key.
private struct PreviousValueProcessor: FixedKeyProcessor {
    let context: FixedKeyProcessorContext<String, String>
    let values: KeyValueStore<String, String>

    func process(_ record: FixedKeyRecord<String, String>) throws {
        try context.forward(record.withValue(values.swapStoredValue(record.key, record.value)))
    }
}

extension KeyValueStore<String, String> {
    fileprivate func swapStoredValue(_ key: String?, _ value: String?) throws -> String {
        let previous = try get(key ?? "~")
        try put(key ?? "~", value)
        return concat(previous, "p", value)
    }
}

extension DifferentialCase.Operator {
    fileprivate func materialized<Key, Value>() -> Materialized<Key, Value>? {
        store.map { store in
            Materialized(
                store.name, storeType: store.persistent == true ? .persistent : nil,
                isCached: store.cached ?? true,
                changelog: store.logged == false ? .disabled : .enabled(),
                retention: store.retention.map { .milliseconds($0) },
                history: store.history.map { .milliseconds($0) })
        }
    }

    fileprivate func group(_ stream: KStream<String, String>, suffix: String = "")
        -> KGroupedStream<String, String>
    {
        let name = group.map { $0 + suffix }
        guard rekey == true else { return stream.groupByKey(named: name) }
        return stream.groupBy(named: name) { newKey($1) }
    }
}

extension DifferentialCase.Windows {
    fileprivate var sessions: SessionWindows {
        .inactivity(.milliseconds(size), grace: .milliseconds(grace))
    }

    /// The time windows of the operator, or nil if it aggregates in sessions.
    fileprivate var time: TimeWindows? {
        let (length, grace) = (Duration.milliseconds(size), Duration.milliseconds(grace))
        return switch kind {
        case "tumbling": .tumbling(length, grace: grace)
        case "hopping": .hopping(length, advance: .milliseconds(advance), grace: grace)
        case "sliding": .sliding(length, grace: grace)
        case "unlimited": .unlimited(from: Int64(size))
        default: nil
        }
    }
}

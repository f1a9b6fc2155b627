import ConnectAPI
import IcebergFormat
import Model
import Testing

@testable import IcebergCore

/// Several tasks read the same partitions at the same time, so each task is a zombie for the others.
private struct SinkModel {
    struct Task {
        var consumer = ConsumerProgress()
        var tables: [TableProgress]
        var rows: [[ModelTable.Row]]
        /// The consumer's offsets, and the seeks that take effect before the next `put`.
        var offsets: [SinkPartition: Int64] = [:]
        var seeks: [SinkPartition: Int64] = [:]
        /// The partition of a failed `put`, which the worker repeats before it delivers other records.
        var failedPut: SinkPartition?
    }

    static let partitions = [0, 1].map { SinkPartition(topic: "t", partition: $0) }
    static let logEnd: Int64 = 40

    let isRouted: Bool
    var random: PRNG
    var tables: [ModelTable]
    var tasks: [Task] = []
    var groupOffsets: [SinkPartition: Int64] = [:]
    /// The requests that were sent. Each may arrive at any time, also repeatedly or never.
    var network: [(table: Int, request: ModelTable.Request)] = []
    var rewinds = 0

    init(seed: UInt64) throws {
        (isRouted, random) = (seed % 2 == 0, PRNG(seed: seed))
        tables = [try ModelTable(formatVersion: 1), try ModelTable()]
        for _ in 0..<3 { tasks.append(try startTask()) }
    }

    /// Returns the tables of an offset. A transform filters every seventh record.
    func route(_ offset: Int64) -> [Int] {
        offset % 7 == 3 ? [] : isRouted ? [[0], [1], [0, 1], []][Int(offset % 4)] : [0, 1]
    }

    func startTask() throws -> Task {
        var task = Task(
            tables: try tables.map {
                try TableProgress($0.metadata, named: ModelTable.name, owner: ModelTable.owner)
            },
            rows: tables.map { _ in [] })
        var starts: [SinkPartition: Int64] = [:]
        for partition in Self.partitions {
            let log = ModelTable.log(0..<Self.logEnd, committed: groupOffsets[partition])
            for index in tables.indices {
                try task.tables[index].verify(against: [partition: log]) { _, _ in .same }
            }
            let offsets = task.tables.map { $0.position.partitions[partition]?.nextOffset }
            starts[partition] =
                isRouted
                ? log.committedOffset ?? 0
                : log.startOffset(tableOffsets: offsets, reset: .earliest)
        }
        task.offsets = task.consumer.rewind(before: [], starts: starts)
        return task
    }

    mutating func step() throws {
        let (index, table) = (random.nextInt(tasks.count), random.nextInt(tables.count))
        var task = tasks[index]
        switch random.nextInt(20) {
        case 0..<7: try put(&task, from: Self.partitions[random.nextInt(2)])
        case 7..<12: try attemptCommit(&task, to: table, isDelayed: random.nextInt(3) == 0)
        case 12..<15 where !network.isEmpty:
            let (target, request) = network[
                network.count - 1 - random.nextInt(min(network.count, 6))]
            try tables[target].deliver(request)
        case 15: task = try startTask()
        case 16: try tables[table].commit()
        case 17:
            let ids = tables[table].metadata.snapshots.dropLast(1 + random.nextInt(3)).map(\.id)
            tables[table].expire(ids, clearsParentIDs: random.nextInt(2) == 0)
        default: break
        }
        if random.nextInt(3) == 0 {
            let offsets = task.consumer.groupOffsets(consumed: task.offsets, tables: task.tables)
            groupOffsets.merge(offsets) { _, committed in committed }
        }
        tasks[index] = task
    }

    /// Delivers a few records. A `put` can fail halfway, and is then repeated.
    mutating func put(_ task: inout Task, from partition: SinkPartition) throws {
        guard !task.tables.contains(where: \.isSealed) else { return }
        let partition = exchange(&task.failedPut, with: nil) ?? partition
        task.offsets.merge(exchange(&task.seeks, with: [:])) { _, sought in sought }
        let start = try #require(task.offsets[partition])
        let end = min(start + 3, Self.logEnd)
        let records = (start..<end).filter { $0 % 7 != 3 }.map {
            ModelTable.record($0, in: partition.partition)
        }
        task.consumer.beginPut(records)
        for record in records where task.consumer.arrival(of: record) != .processed {
            try #require(task.consumer.arrival(of: record) == .new)
            for table in route(record.offset) where try task.tables[table].lacks(record) {
                task.tables[table].add(record)
                task.rows[table].append(
                    ModelTable.Row(partition: partition.partition, offset: record.offset))
                if random.nextInt(10) == 0 {
                    task.failedPut = partition
                    return
                }
            }
            task.consumer.didProcess(record)
        }
        task.consumer.endPut()
        task.offsets[partition] = end
    }

    /// Loads a table and sends a commit. The task learns the outcome only from its next load.
    mutating func attemptCommit(_ task: inout Task, to table: Int, isDelayed: Bool) throws {
        guard !task.rows[table].isEmpty else { return }
        task.tables[table].seal(at: task.consumer)
        switch try task.tables[table].validate(tables[table].metadata) {
        case .proceed:
            let request = try tables[table].request(
                adding: task.rows[table], position: task.tables[table].positionAfterBatch(key: nil))
            network.append((table, request))
            if !isDelayed { try tables[table].deliver(request) }
        case .committed: task.rows[table] = []
        case .rewind, .restart:
            rewinds += 1
            task.seeks = task.consumer.rewind(before: task.tables)
            for index in tables.indices {
                task.tables[index].discardBatch()
                task.rows[index] = []
            }
        }
    }

    /// Lets a new task read to the end while no other task runs.
    mutating func drain() throws {
        var task = try startTask()
        for _ in 0..<Self.logEnd * 2 {
            for partition in Self.partitions { try put(&task, from: partition) }
        }
        for table in [0, 0, 1, 1] { try attemptCommit(&task, to: table, isDelayed: false) }
        groupOffsets = task.consumer.groupOffsets(consumed: task.offsets, tables: task.tables)
    }

    /// True if no table has a row twice, and if each table has all its rows before the group's offsets.
    var isConsistent: Bool {
        tables.indices.allSatisfy { table in
            let rows = Set(tables[table].rows)
            return rows.count == tables[table].rows.count
                && groupOffsets.allSatisfy { partition, end in
                    (0..<end).allSatisfy {
                        route($0).contains(table)
                            == rows.contains(.init(partition: partition.partition, offset: $0))
                    }
                }
        }
    }
}

struct ExactlyOnceModelTests {
    @Test
    func
        `each record reaches its tables once despite zombies, crashes, lost responses and late requests`()
        throws
    {
        var rewinds = 0
        for seed in UInt64(0)..<60 {
            var model = try SinkModel(seed: seed)
            for step in 0..<250 {
                try model.step()
                try #require(model.isConsistent, "seed \(seed), step \(step)")
            }
            try model.drain()
            for (table, request) in model.network { try model.tables[table].deliver(request) }
            try #require(model.isConsistent, "seed \(seed)")
            #expect(
                Array(model.groupOffsets.values) == [SinkModel.logEnd, SinkModel.logEnd],
                "seed \(seed)")
            rewinds += model.rewinds
        }
        #expect(rewinds > 60)
    }
}

import ConnectAPI
import IcebergFormat
import Model
import Testing

@testable import IcebergCore

struct TablePositionTests {
    private let partition = SinkPartition(topic: "t", partition: 0)
    private let rolledBack = SinkStop.rolledBack(ModelTable.name, branch: "main").error

    private func load(_ table: ModelTable, as owner: PositionOwner = ModelTable.owner) throws
        -> TableProgress
    {
        var progress = try TableProgress(table.metadata, named: ModelTable.name, owner: owner)
        try progress.verify(against: [partition: ModelTable.log(0..<100)]) { _, _ in .same }
        return progress
    }

    private func write(_ offset: Int64, to table: inout ModelTable) throws {
        var progress = try load(table)
        progress.add(ModelTable.record(offset))
        try table.commit(
            adding: [.init(partition: 0, offset: offset)],
            position: progress.positionAfterBatch(key: nil))
    }

    /// Returns a table whose snapshots 1 and 3 are the sink's, and whose snapshots 2, 4 and 5 are another engine's.
    private func table(formatVersion: Int = 2) throws -> ModelTable {
        var table = try ModelTable(formatVersion: formatVersion)
        for offset: Int64 in 0..<2 {
            try write(offset, to: &table)
            try table.commit()
        }
        try table.commit()
        return table
    }

    private func alter(
        _ table: inout ModelTable, _ change: SinkOffsetChange,
        as owner: PositionOwner = ModelTable.owner
    ) throws {
        let position = try owner.position(
            after: change, in: table.metadata, named: ModelTable.name,
            logs: [partition: ModelTable.log(0..<100)])
        try table.commit(position: position)
    }

    @Test(arguments: [1, 2], [false, true])
    func `an expiry does not look like a rollback`(version: Int, clearsParentIDs: Bool) throws {
        for expired: [Int64] in [[1], [1, 2, 3], [1, 2, 3, 4], [4]] {
            var table = try table(formatVersion: version)
            if expired == [4] {
                table.metadata.refs["kept"] = SnapshotRef(snapshotID: 3, kind: .tag)
            }
            table.expire(expired, clearsParentIDs: clearsParentIDs)
            #expect(try load(table).position.partitions[partition]?.nextOffset == 2)
            try table.metadata.checkPositionsBeforeExpiry(named: ModelTable.name)
        }
    }

    @Test(arguments: [1, 2])
    func `a rollback stops the task and the expiry, also after a later commit or an expiry`(
        version: Int
    ) throws {
        var table = try table(formatVersion: version)
        table.metadata.refs["main"]?.snapshotID = 2
        var (expired, continued) = (table, table)
        expired.expire([1, 3, 4, 5], clearsParentIDs: true)
        try continued.commit()
        for each in [table, expired, continued] {
            #expect(throws: rolledBack) { try load(each) }
            #expect(throws: ConnectError.self) {
                try each.metadata.checkPositionsBeforeExpiry(named: ModelTable.name)
            }
        }
    }

    @Test(arguments: [1, 2])
    func `a replaced table stops the task although it keeps its UUID`(version: Int) throws {
        var table = try table(formatVersion: version)
        table.metadata.refs["main"] = nil
        #expect(throws: rolledBack) { try load(table) }
        try table.commit()
        #expect(throws: rolledBack) { try load(table) }
    }

    @Test func `new offsets end the stop after a rollback only if they cover all partitions`()
        throws
    {
        var table = try table()
        table.metadata.refs["main"]?.snapshotID = 2
        #expect(throws: ConnectError.self) {
            try alter(&table, .alter([SinkPartition(topic: "t", partition: 1): nil]))
        }
        #expect(throws: ConnectError.self) { try alter(&table, .alter([partition: 101])) }
        try alter(&table, .alter([partition: 1]))
        let progress = try load(table)
        #expect(try !progress.lacks(ModelTable.record(0)) && progress.lacks(ModelTable.record(1)))
    }

    @Test func `a new epoch restarts a task, and a new schema rewinds a task that has a batch`()
        throws
    {
        var (reset, evolved) = (try table(), try table())
        var progress = try load(reset)
        progress.add(ModelTable.record(2))
        var other = progress
        try alter(&reset, .reset)
        #expect(try progress.validate(reset.metadata) == .restart)
        evolved.metadata.currentSchema.id = 1
        #expect(try other.validate(evolved.metadata) == .rewind)
    }

    @Test func `older metadata, another UUID or a malformed position stops a running task`() throws
    {
        var table = try table()
        var metadata = table.metadata
        try write(2, to: &table)
        var progress = try load(table)
        #expect(throws: SinkStop.olderPosition(ModelTable.name).error) {
            try progress.validate(metadata)
        }
        let property = ModelTable.owner.property
        metadata.properties[property] = "{}"
        #expect(throws: SinkStop.malformedPosition(ModelTable.name, property: property).error) {
            try progress.validate(metadata)
        }
        metadata.uuid = "other"
        #expect(throws: SinkStop.tableReplaced(ModelTable.name).error) {
            try progress.validate(metadata)
        }
    }

    @Test
    func
        `a connector takes over the topic of another connector only after a reset, which stops the other`()
        throws
    {
        var table = try table()
        let successor = PositionOwner(connector: "new", branch: "main")
        #expect(
            throws: SinkStop.otherConnector(ModelTable.name, connector: "sink", topic: "t").error
        ) {
            try load(table, as: successor).lacks(ModelTable.record(2))
        }
        try alter(&table, .alter([partition: 2]), as: successor)
        #expect(try load(table, as: successor).lacks(ModelTable.record(2)))
        #expect(
            throws: SinkStop.otherConnector(ModelTable.name, connector: "new", topic: "t").error
        ) {
            try load(table).lacks(ModelTable.record(2))
        }
    }

    @Test
    func
        `a log matches a position if it has the last record, or has the same ID and no other record`()
    {
        let position = PartitionPosition(after: ModelTable.record(4))
        var copy = ModelTable.log(0..<9)
        copy.topicID = TopicID(UUID(high: 9, low: 9))
        #expect(copy.mismatch(with: position, lastRecord: .same) == nil)
        #expect(copy.mismatch(with: position, lastRecord: .gone) != nil)
        #expect(ModelTable.log(7..<9).mismatch(with: position, lastRecord: .gone) == nil)
        #expect(ModelTable.log(0..<9).mismatch(with: position, lastRecord: .different) != nil)
        #expect(ModelTable.log(0..<4).mismatch(with: position, lastRecord: .gone) != nil)
    }

    @Test
    func
        `a task starts at the lowest position, and offsets are lost only above the group's offset`()
    {
        func start(_ tables: [Int64?], group: Int64?, _ reset: AutoOffsetReset = .earliest)
            -> Int64?
        {
            ModelTable.log(10..<50, committed: group).startOffset(
                tableOffsets: tables, reset: reset)
        }
        #expect(start([30, 20], group: 40) == 20)
        #expect(start([30, nil], group: 30) == 10)
        #expect(start([30, nil], group: 25, .latest) == 25)
        #expect(start([nil], group: nil, .latest) == nil)
        #expect(start([5], group: 20) == 10)
        #expect(start([5], group: 8) == 8)
        #expect(start([5], group: nil) == 5)
    }

    @Test func `offsets that start again without a seek are a discontinuity`() {
        var consumer = ConsumerProgress()
        let record = ModelTable.record(5)
        consumer.beginPut([record])
        consumer.didProcess(record)
        #expect(consumer.arrival(of: record) == .processed)
        consumer.endPut()
        #expect(consumer.arrival(of: record) == .discontinuity)
        var recreated = ModelTable.record(6)
        #expect(consumer.arrival(of: recreated) == .new)
        recreated.topicID = TopicID(UUID(high: 9, low: 9))
        #expect(consumer.arrival(of: recreated) == .discontinuity)
    }
}

import Bytes
import InternalRecords
import Model
import Testing

@testable import BackupCore

struct RestoreVerdictTests {
    private typealias Kind = BackupTimeline.Event.Kind

    /// The only partition of a topic at one restore point.
    private struct Log {
        var topic: Identifier = "t"
        var id: Int64 = 0
        var topicID: UInt64 = 1
        var start: Int64 = 0
        var end: Int64 = 10
        /// The first offset of the object's chunk, if the chunk does not continue the previous chunk.
        var copiedFrom: Int64?
    }

    /// The state that a reader has decoded from the objects of the current chain.
    private var state = BackupState()
    private var name = ObjectName(chain: 1, sequence: 0)
    private var previous: WrittenPoint?
    private var points: [RestorePoint] = []
    private var compactedLogs: Set<LogID> = []
    private var oldestChain = Int64.max
    private var configs = [
        "cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1",
    ]

    private mutating func beginChain() {
        (name, state) = (ObjectName(chain: name.chain + 1, sequence: 0), BackupState())
    }

    /// Encodes an object with a restore point, and decodes the point again.
    private mutating func addPoint(_ logs: [Log], atSecond second: Int64) throws {
        var manifest = ObjectManifest(name: name, chainID: UUID(high: 1, low: 2), clusterID: "c")
        manifest.newestPointTime = Timestamp(second * 1_000)
        manifest.newestClockTime = manifest.newestPointTime
        manifest.newestPointSequence = name.sequence
        manifest.checkpointSequence = name.sequence - name.sequence % 64
        var next = BackupState()
        next.settings = try configs.sorted { $0.key < $1.key }.map {
            try MetadataRecord.config(
                ConfigRecord(
                    resourceType: ConfigRecord.topicResource, resourceName: "t", name: $0.key,
                    value: $0.value)
            ).framed()
        }
        for log in logs {
            let (id, end) = (LogID(log.id), Offset(log.end))
            next.logs[id] = ArchivedLog(
                partition: TopicPartition(log.topic, 0),
                topicID: TopicID(UUID(high: 7, low: log.topicID)), replicationFactor: 1,
                startTime: state.logs[id]?.startTime ?? Timestamp((second - 1) * 1_000))
            next.cuts[id] = LogCut(
                offsets: Offset(log.start)..<end, leaderEpoch: .zero, markers: [])
            next.progress[id] = LogProgress(position: end, lastEpoch: .zero, openTransactions: [])
            let copied = log.copiedFrom.map { Offset($0) } ?? state.progress[id]?.position ?? .zero
            manifest.chunks.append(
                ObjectManifest.Chunk(log: id, offsets: copied..<end, size: 1, checksum: 0))
        }
        let comparison = CopyComparison(
            of: WrittenPoint(manifest, next), after: previous, .init(repeatedLogs: compactedLogs))
        next.timeline = BackupTimeline(
            of: WrittenPoint(manifest, next), after: previous, interval: .seconds(5),
            comparison: comparison, oldestChain: oldestChain)
        manifest.stateChanges = next.changes(since: manifest.isCheckpoint ? BackupState() : state)
        try state.apply(manifest)
        previous = WrittenPoint(manifest, state)
        points.append(try RestorePoint(manifest, state))
        name = ObjectName(chain: name.chain, sequence: name.sequence + 1)
    }

    private var verdict: RestoreVerdict { RestoreVerdict(points[points.count - 1]) }
    private var losses: [Kind] { verdict.losses.map { $0.kind } }
    private var events: [Kind] { state.timeline.events.map { $0.kind } }

    @Test mutating func `records that retention has deleted are not a loss`() throws {
        try addPoint([Log()], atSecond: 1)
        try addPoint([Log(start: 15, end: 20)], atSecond: 2)
        #expect(losses == [])
        #expect(verdict.topics[0].offsetCount == 5)
        #expect(verdict.warnings == [])
    }

    @Test mutating func `the verdict names the largest deletion that has removed most of a topic`()
        throws
    {
        let steps: [(start: Int64, end: Int64, reported: [Int64])] = [
            (0, 10, []), (5, 20, []), (19, 30, [14]), (30, 90, [14]), (90, 90, [60]),
        ]
        for (second, step) in steps.enumerated() {
            try addPoint([Log(start: step.start, end: step.end)], atSecond: Int64(second + 1))
            #expect(verdict.largeRetentionDeletions.map { $0.offsetCount } == step.reported)
        }
    }

    @Test(arguments: [false, true])
    mutating func `a recreated topic is a loss for all later points`(inNewChain: Bool) throws {
        try addPoint([Log()], atSecond: 1)
        if inNewChain { beginChain() }
        for second in Int64(2)...70 {
            try addPoint([Log(id: 1, topicID: 2, end: second)], atSecond: second)
            #expect(losses == [.recreated])
        }
        #expect(verdict.losses.first?.before == Timestamp(1_000))
        #expect(RestoreVerdict(points[1], topics: ["other"]).losses == [])
    }

    @Test mutating func `a loss is reported until retention deletes its chain`() throws {
        try addPoint([Log()], atSecond: 1)
        try addPoint([], atSecond: 2)
        beginChain()
        try addPoint([], atSecond: 3)
        #expect(losses == [.removed])
        // A chain that replaces a damaged chain deletes no earlier chain.
        for (second, oldest) in [(Int64(4), Int64(1)), (5, 2)] {
            oldestChain = oldest
            beginChain()
            try addPoint([], atSecond: second)
            #expect(losses.isEmpty == (oldest > 1))
        }
    }

    @Test mutating func `a topic whose retention has passed since the point is a loss`() throws {
        configs["retention.ms"] = "5000"
        try addPoint([Log(), Log(topic: "unknown", id: 1)], atSecond: 1)
        let topics = [nil, Timestamp(6_000), Timestamp(6_001)].map {
            RestoreVerdict(points[0], now: $0).topicsWithLosses
        }
        #expect(topics == [[], [], ["t"]])
    }

    @Test mutating func `the deletion of an empty topic is not a loss`() throws {
        try addPoint([Log(start: 10)], atSecond: 1)
        try addPoint([], atSecond: 2)
        #expect(events == [.removed])
        #expect(losses == [])
    }

    @Test(arguments: [Int64(9), 10])
    mutating func `a deleted topic is a loss until it returns with all records`(end: Int64) throws {
        try addPoint([Log()], atSecond: 1)
        try addPoint([], atSecond: 2)
        #expect(losses == [.removed])
        try addPoint([Log(id: 1, end: end)], atSecond: 3)
        #expect(losses.isEmpty == (end == 10))
    }

    @Test(arguments: ["delete", "compact"])
    mutating func `a deleted topic is a loss until its retention has passed`(policy: String) throws
    {
        (configs["retention.ms"], configs["cleanup.policy"]) = ("5000", policy)
        try addPoint([Log()], atSecond: 1)
        for second: Int64 in [2, 6] { try addPoint([], atSecond: second) }
        #expect(losses == [.removed])
        try addPoint([], atSecond: 8)
        #expect(losses.isEmpty == (policy == "delete"))
    }

    @Test(arguments: [false, true], [Int64(5), 20])
    mutating func `a repeated copy is a loss unless compaction explains it`(
        isCompacted: Bool, end: Int64
    ) throws {
        try addPoint([Log()], atSecond: 1)
        if isCompacted { compactedLogs = [LogID(0)] }
        try addPoint([Log(id: 1, end: end)], atSecond: 2)
        let expected: [Kind] = isCompacted && end > 10 ? [] : [.rewound]
        #expect(losses == expected)
    }

    @Test(arguments: [Int64(6), 9])
    mutating func `a shorter log in a new chain is a loss unless the chains overlap`(second: Int64)
        throws
    {
        try addPoint([Log()], atSecond: 5)
        beginChain()
        try addPoint([Log(end: 9)], atSecond: second)
        let expected: [Kind] = second == 6 ? [] : [.rewound]
        #expect(losses == expected)
    }

    @Test mutating func `the losses that do not fit into the timeline are summed up`() throws {
        let count = Int64(BackupTimeline.eventsMax) + 5
        try addPoint((0..<count).map { Log(topic: Identifier("t\($0)"), id: $0) }, atSecond: 1)
        try addPoint([], atSecond: 100)
        #expect(!events.contains(.outage))
        #expect(losses.count == BackupTimeline.eventsMax + 1)
        #expect(losses.first == .unlistedLosses)
        #expect(verdict.losses.first?.offsetCount == 50)
        #expect(RestoreVerdict(points[1], topics: ["t0"]).losses.count == 1)
    }

    @Test mutating func `a topic whose retention is not in the backup causes a warning`() throws {
        configs["retention.bytes"] = nil
        try addPoint([Log()], atSecond: 1)
        #expect(verdict.warnings.count == 1)
    }

    @Test(arguments: [Int64(1), 64, 65, 66])
    mutating func `a check from the preceding checkpoint finds a hole`(sequence: Int64) throws {
        for second in 1...sequence { try addPoint([Log(end: second)], atSecond: second) }
        try addPoint([Log(end: 100, copiedFrom: 90)], atSecond: sequence + 1)
        var coverage = OffsetCoverage()
        for point in points[Int(OffsetCoverage.checkpoint(before: sequence))...].dropLast() {
            try coverage.check(point.manifest, chunks: [])
        }
        let last = points[points.count - 1].manifest
        let error = #expect(throws: BackupError.self) { try coverage.check(last, chunks: []) }
        #expect(error?.kind == .damagedObject)
    }

    @Test mutating func `a time during an outage of the backup is rejected`() throws {
        for second: Int64 in [5, 20, 100] { try addPoint([Log()], atSecond: second) }
        #expect(events == [.outage])
        let point = points[1]
        try point.checkIsRecent(at: Timestamp(35_000))
        #expect(throws: BackupError.self) { try point.checkIsRecent(at: Timestamp(35_001)) }
    }
}

import Bytes
import Model
import Records
import Testing

@testable import BackupCore

struct BackupSessionTests {
    private let partition = TopicPartition("t", 0)
    private let topology: ClusterTopology
    private var session = BackupSession(chain: 1, chainID: UUID(high: 1, low: 2), clusterID: "c")

    init() {
        let leader = ClusterTopology.Partition(
            topicID: .metadata, leader: BrokerID(1), leaderEpoch: .zero, replicationFactor: 1)
        topology = ClusterTopology(
            clusterID: "c", brokers: [BrokerID(1)], partitions: [partition: leader])
        session.adopt(topology, now: Timestamp(0))
    }

    @discardableResult
    private mutating func fetch(_ offset: Int64, at time: Duration = .zero) throws -> Bool {
        var options = RecordBatchBuilder.Options()
        (options.baseOffset, options.partitionLeaderEpoch) = (Offset(offset), .zero)
        var batch = RecordBatchBuilder(options)
        batch.append(timestamp: Timestamp(0), key: nil, value: SharedBytes(utf8: "secret"))
        return try receive(.records(try batch.finish()), at: time)
    }

    @discardableResult
    private mutating func receive(_ result: BackupSession.FetchResult, at time: Duration = .zero)
        throws -> Bool
    {
        try session.receive(result, of: partition, leaderEpoch: .zero, now: Timestamp(0) + time)
    }

    private var fetchOffset: Offset? {
        session.fetch(of: partition, upTo: Offset(100), leaderEpoch: .zero)?.offset
    }

    @Test mutating func `a truncated log is copied again under a new ID`() throws {
        try fetch(0)
        try receive(.diverged)
        #expect(session.takeNotices() == [.truncated(partition)])
        #expect(fetchOffset == .zero)
        try fetch(0)
        #expect(session.takeObject().chunks.map(\.log) == [LogID(0), LogID(1)])
    }

    @Test(arguments: [(Int64(0), Int64(0)), (5, 5)])
    mutating func `an offset out of range means retention only if the log start has passed it`(
        start: Int64, next: Int64
    ) throws {
        try fetch(0)
        try receive(.outOfRange)
        session.receive(logStarts: [partition: Offset(start)], now: Timestamp(0))
        #expect(
            session.takeNotices() == [
                start == 0
                    ? .truncated(partition) : .recordsMissed(partition, Offset(1)..<Offset(5))
            ])
        #expect(fetchOffset == Offset(next))
    }

    @Test mutating func `a gap after the tombstone retention makes the backup copy the log again`()
        throws
    {
        try fetch(0)
        try fetch(5, at: .hours(23))
        #expect(fetchOffset == Offset(6))
        try fetch(9, at: .hours(25))
        #expect(session.takeNotices() == [.compactedAhead(partition)])
        #expect(fetchOffset == .zero)
    }

    @Test
    mutating func `a resumed backup copies a log again that was compacted while it was stopped`()
        throws
    {
        try fetch(0)
        session.state.cuts[LogID(0)] = LogCut(
            offsets: .zero..<Offset(1), leaderEpoch: .zero, markers: [])
        let head = session.takeObject().manifest
        session = BackupSession(after: head, state: session.state)
        try fetch(5)
        #expect(session.takeNotices() == [.compactedAhead(partition)])
    }

    @Test mutating func `a gap that is read during an attempt prevents its restore point`() throws {
        session.beginAttempt()
        session.receive(sweep: [partition: Offset(3)])
        session.receive(settled: [])
        session.receive(sweep: [partition: Offset(6)])
        try fetch(5)
        guard case .invalid = session.search(in: topology) else {
            Issue.record("the attempt has a cut")
            return
        }
    }

    @Test(arguments: [nil, SharedBytes(Array(1...32))])
    mutating func `every changed byte of an object is detected`(key: SharedBytes?) throws {
        try fetch(0)
        let (manifest, chunks) = session.takeObject()
        let codec = ObjectCodec(key: key)
        let bytes = try codec.encode(manifest, chunks: chunks, salt: UUID(high: 3, low: 4)).flatMap(
            \.array)
        func decode(_ object: SharedBytes) throws -> [SharedBytes] {
            let found = try codec.manifest(of: manifest.name, in: object)
            let end = try codec.manifestEnd(of: manifest.name, in: object)
            return try codec.chunks([0], of: found, start: object, in: object.suffix(from: end))
                .map(\.batches)
        }
        #expect(try decode(SharedBytes(bytes)) == chunks.map(\.batches))
        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 1
            for object in [changed, Array(bytes[..<index])] {
                let error = #expect(throws: BackupError.self) { try decode(SharedBytes(object)) }
                #expect(error?.kind == .damagedObject)
            }
        }
    }
}

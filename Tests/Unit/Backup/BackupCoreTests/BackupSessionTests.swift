import Bytes
import Model
import Records
import Testing

@testable import BackupCore

struct BackupSessionTests {
    /// An event after which the leader's log may differ from the copy.
    enum Interruption: CaseIterable, Sendable {
        case reconnection, leaderChange, restart
    }

    private var leaderEpoch = LeaderEpoch.zero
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
    private mutating func fetch(
        _ offset: Int64, at time: Duration = .zero, value: String = "secret",
        epoch: LeaderEpoch = .zero
    ) throws -> Bool {
        try receive(records(offset, value: value, epoch: epoch), at: time)
    }

    private func records(_ offset: Int64, value: String = "secret", epoch: LeaderEpoch = .zero)
        throws
        -> BackupSession.FetchResult
    {
        var options = RecordBatchBuilder.Options()
        (options.baseOffset, options.partitionLeaderEpoch) = (Offset(offset), epoch)
        var batch = RecordBatchBuilder(options)
        batch.append(timestamp: Timestamp(0), key: nil, value: SharedBytes(utf8: value))
        return .records(try batch.finish())
    }

    @discardableResult
    private mutating func receive(_ result: BackupSession.FetchResult, at time: Duration = .zero)
        throws -> Bool
    {
        let next = session.fetch(of: partition, upTo: Offset(100), leaderEpoch: leaderEpoch)
        let request = try #require(next)
        return try session.receive(result, of: request, now: Timestamp(0) + time)
    }

    /// Replaces the session with the session of a new process, whose state is decoded from the chain's first object.
    private mutating func restart() throws {
        let head = session.takeObject().manifest
        var state = BackupState()
        try state.apply(head)
        session = BackupSession(after: head, state: state)
    }

    private mutating func interrupt(_ interruption: Interruption) throws {
        switch interruption {
        case .reconnection: session.receive(connectionCount: 1)
        case .leaderChange: leaderEpoch = LeaderEpoch(1)
        case .restart: try restart()
        }
    }

    private var fetchOffset: Offset? {
        session.fetch(of: partition, upTo: Offset(100), leaderEpoch: leaderEpoch)?.offset
    }

    @Test(arguments: Interruption.allCases)
    mutating func `a log is copied again if the leader has another batch at the last copied offset`(
        after interruption: Interruption
    ) throws {
        try fetch(0)
        try fetch(1)
        try interrupt(interruption)
        #expect(fetchOffset == Offset(1))
        try fetch(1, value: "another history")
        #expect(session.takeNotices() == [.truncated(partition)])
        #expect(fetchOffset == .zero)
    }

    @Test(arguments: Interruption.allCases)
    mutating func `a copy continues only after the leader has returned the last copied batch`(
        after interruption: Interruption
    ) throws {
        try fetch(0)
        try fetch(1)
        try interrupt(interruption)
        let size = session.pendingBytes
        try receive(.records(.empty))
        #expect(fetchOffset == Offset(1))
        try fetch(1)
        #expect(fetchOffset == Offset(2))
        #expect(session.pendingBytes == size)
        #expect(session.takeNotices() == [])
    }

    @Test(arguments: [false, true])
    mutating func `a lower log start offset causes a new copy only if the last batch differs`(
        differs: Bool
    ) throws {
        try fetch(0)
        try fetch(1)
        session.receive(logStarts: [partition: Offset(2)], now: Timestamp(0))
        try interrupt(differs ? .reconnection : .leaderChange)
        #expect(fetchOffset == Offset(2))
        session.receive(logStarts: [partition: Offset(0)], now: Timestamp(0))
        #expect(fetchOffset == Offset(1))
        try fetch(1, value: differs ? "another history" : "secret")
        let expected: [BackupSession.Notice] = differs ? [.truncated(partition)] : []
        #expect(session.takeNotices() == expected)
        #expect(fetchOffset == Offset(differs ? 0 : 2))
    }

    @Test(arguments: [Int64(0), 5])
    mutating func `deleted records that return are part of the backup again`(returned: Int64) throws
    {
        session.receive(logStarts: [partition: Offset(5)], now: Timestamp(0))
        try fetch(5)
        try fetch(6)
        session.receive(logStarts: [partition: Offset(6)], now: Timestamp(0))
        try restart()
        session.receive(logStarts: [partition: Offset(returned)], now: Timestamp(0))
        _ = session.takeObject()
        // The chain has the records from offset 5 on, so a lower start needs a new copy.
        #expect(session.state.logStarts == [LogID(returned < 5 ? 1 : 0): Offset(returned)])
    }

    @Test mutating func `a log is copied again if all brokers report a lower leader epoch`() throws
    {
        try fetch(0, epoch: LeaderEpoch(3))
        #expect(!session.matches(topology))
        session.adopt(topology, now: Timestamp(0))
        #expect(session.takeNotices() == [.truncated(partition)])
        #expect(session.matches(topology))
        #expect(fetchOffset == .zero)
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
        try fetch(1)
        try restart()
        try fetch(1)
        #expect(fetchOffset == Offset(2))
        try fetch(5)
        #expect(session.takeNotices() == [.compactedAhead(partition)])
    }

    @Test mutating func `a log is copied again if compaction has removed the last copied batch`()
        throws
    {
        try fetch(0)
        try interrupt(.reconnection)
        try fetch(1)
        #expect(session.takeNotices() == [.compactedAhead(partition)])
    }

    @Test mutating func `an offset gap that is read during an attempt prevents the point`() throws {
        session.beginAttempt()
        session.receive(highWatermarks: [partition: Offset(3)])
        session.receive(producersWithoutPendingMarkers: [])
        session.receive(highWatermarks: [partition: Offset(6)])
        try fetch(5)
        guard case .invalid = session.search(in: topology) else {
            Issue.record("the attempt has a cut")
            return
        }
    }

    @Test
    func `a key whose chain number would break the order of a listing is not part of a backup`() {
        let chains = ["999999", "1000000", "4294967295"].map {
            ObjectName(key: "chain-\($0)/000000000000")?.chain
        }
        #expect(chains == [ObjectName.chainMax, nil, nil])
    }

    @Test(arguments: [Int8(0), 1])
    mutating func `a message of an old format is reported with a remedy, and is never skipped`(
        magic: Int8
    ) throws {
        session.gapDelay = .zero
        session.receive(highWatermarks: [partition: Offset(100)], in: topology, now: Timestamp(0))
        try fetch(0)
        var message = ByteWriter()
        message.int64(1)
        message.int32(magic == 0 ? 14 : 22)
        message.int32(0)
        message.int8(magic)
        message.int8(0)
        if magic == 1 { message.int64(0) }
        message.int32(-1)
        message.int32(-1)
        let result = BackupSession.FetchResult.records(message.finish())
        let error = #expect(throws: BackupError.self) { try receive(result) }
        #expect(
            error?.description.hasPrefix("t-0 has records in message format v\(magic) at offset 1.")
                == true)
        #expect(error?.description.contains("--exclude") == true)
        #expect(fetchOffset == Offset(1))
    }

    @Test(arguments: [UInt8(0), 1])
    mutating func `a batch with a corrupt magic byte is reported as corrupt, not as an old format`(
        magic: UInt8
    ) throws {
        guard case .records(let batch) = try records(0) else { return }
        var bytes = batch.array
        bytes[RecordBatchHeader.FieldOffset.magic] = magic
        let error = #expect(throws: BackupError.self) { try receive(.records(SharedBytes(bytes))) }
        #expect(error?.description.hasSuffix("the batch is corrupt.") == true)
    }

    @Test mutating func `a gap beyond the limit extends the last gap`() throws {
        session.gapDelay = .zero
        session.receive(highWatermarks: [partition: Offset(1_000)], in: topology, now: Timestamp(0))
        try fetch(0)
        for index in 0...Int64(BackupSession.gapsMax) {
            for result in [
                BackupSession.FetchResult.unreadable(cause: "missing"), try records(2 * index + 2),
            ] {
                let next = session.fetch(of: partition, upTo: Offset(1_000), leaderEpoch: .zero)
                _ = try session.receive(result, of: #require(next), now: Timestamp(0))
            }
        }
        let gaps = session.state.gaps[LogID(0)] ?? []
        #expect(gaps.count == BackupSession.gapsMax)
        #expect(gaps.last == Offset(199)..<Offset(202))
    }

    @Test mutating func `the selected chunks of an object are read in ranges of limited size`() {
        var manifest = session.takeObject().manifest
        let sizes = [4, 1, 5, 7, 30, 2]
        manifest.chunks = sizes.map {
            ObjectManifest.Chunk(
                log: LogID(0), offsets: Offset(0)..<Offset(1), size: $0, checksum: 0)
        }
        let reads = manifest.reads(from: 100, bytesMax: 10) { $0.size != 1 && $0.size != 7 }
        let indexes: [[Int]] = reads.map { $0.indexes }
        let ranges: [Range<Int>] = reads.map { $0.range }
        #expect(indexes == [[0, 2], [4], [5]])
        #expect(ranges == [100..<110, 117..<147, 147..<149])
    }

    @Test(arguments: [5, 7] as [UInt8])
    mutating func `an object of another backup format is rejected`(format: UInt8) throws {
        let (manifest, codec) = (session.takeObject().manifest, ObjectCodec(key: nil))
        var fields = Array(try codec.encode(manifest, chunks: [], salt: .zero)[0].array[..<27])
        fields[5] = format
        var prefix = ByteWriter()
        prefix.bytes(SharedBytes(fields))
        prefix.uint32(prefix.crc32c(0..<fields.count))
        prefix.uint32(0)
        let object = prefix.finish()
        let error = #expect(throws: BackupError.self) {
            try codec.manifest(of: manifest.name, in: object)
        }
        #expect(error?.kind == .unknownFormat)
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
            var damage: BackupError?
            let chunks = try codec.chunks(
                [0], of: found, start: object, in: object.suffix(from: end)
            ) {
                damage = $1
            }
            if let damage { throw damage }
            return chunks.map(\.batches)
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

import BackupRuntime
import Bytes
import Model
import Ports
import Records
import SimulatedIO
import Testing

@testable import BackupCore

struct RandomHistoryTests {
    @Test
    func
        `a restore returns every record that the backup has ever held, or its verdict names the loss`()
        throws
    {
        for seed in UInt64(1)...400 {
            let history = RandomHistory(seed: seed)
            try history.run(RandomHistory.Step.allCases)
            if seed % 2 == 0 { history.damageObjects() }
            try history.checkRestore()
        }
    }

    @Test func `a restore is complete and needs no consent after all temporary faults have ended`()
        throws
    {
        for seed in UInt64(1)...100 {
            let history = RandomHistory(seed: seed)
            try history.run(RandomHistory.Step.allCases.filter { !$0.destroysRecords })
            try history.heal()
            let losses = try history.checkRestore()
            #expect(losses == [], "seed \(seed): \(history.steps)")
        }
    }

    @Test func `an unreadable range costs only its own records`() throws {
        for start in 0..<12 {
            for end in start + 1...12 {
                let history = RandomHistory(seed: 1)
                history.source.append(13, to: "a")
                history.source.logs["a"]?.unreadable = Set(start..<end)
                try history.takePoint()
                let gaps = try history.restore().verdict.gaps.map(\.offsets)
                #expect(gaps == [Offset(Int64(start))..<Offset(Int64(end))])
            }
        }
    }
}

/// A backup of a `ModelCluster` in which random events happen. The history drives a `BackupSession` as `ChainWriter`
/// does, and reads the objects with the production readers.
final class RandomHistory {
    enum Step: CaseIterable {
        case append, loseLeader, electLeader, loseSegment, repairSegments, restartBackup, startChain
        case rewind, rewindBehindLostSegment, deleteRecords, deleteTopic, recreateTopic

        var destroysRecords: Bool {
            [.rewind, .rewindBehindLostSegment, .deleteRecords, .deleteTopic, .recreateTopic]
                .contains(self)
        }
    }

    private static let topics: [Identifier] = ["a", "b"]

    var source = ModelCluster()
    private(set) var steps: [String] = []
    let seed: UInt64
    private var random: PRNG
    private let time: VirtualTime
    private let store: SimulatedObjectStore
    private let codec = ObjectCodec(key: nil)
    private var session = BackupSession(chain: 1, chainID: UUID(high: 1, low: 1), clusterID: "c")
    private var head: ObjectManifest?
    /// The state that a reader has decoded from the objects of the current chain.
    private var state = BackupState()
    var second: Int64 = 1
    /// The numbers of the records in each log of the current chain, by offset.
    private var copied: [LogID: [Offset: Int64]] = [:]
    /// For each topic, the records that any restore point has had, with the chains of these points.
    private var held: [Identifier: [Int64: Set<Int64>]] = [:]
    /// The topics that the backup has not read since they returned to an earlier state.
    private var unnoticedRewinds: Set<Identifier> = []

    init(seed: UInt64) {
        (self.seed, random, time) = (seed, PRNG(seed: seed), VirtualTime(seed: seed))
        store = SimulatedObjectStore(time: time, seed: seed)
        // A point needs one partition that can be read.
        for topic in Self.topics + ["stable"] { source.create(topic) }
    }

    private var now: Timestamp { Timestamp(second * 1_000) }

    func number(_ range: ClosedRange<Int>) -> Int { Int.random(in: range, using: &random) }

    // MARK: Events

    func run(_ possible: [Step]) throws {
        for _ in 0..<number(2...9) {
            let isWatching = number(0...3) > 0
            for _ in 0..<number(0...3) {
                let topic = Self.topics[number(0...Self.topics.count - 1)]
                source.append(number(0...1) * number(1...9), to: topic)
                watch(if: isWatching)
                perform(possible[number(0...possible.count - 1)], on: topic)
                watch(if: isWatching)
            }
            second += isWatching ? 5 : 300
            try takePoint()
        }
    }

    private func watch(if isWatching: Bool) {
        if isWatching { session.receive(watched: source.offsets(\.records.count), now: now) }
    }

    private func perform(_ step: Step, on topic: Identifier) {
        guard let log = source.logs[topic] else { return source.create(topic) }
        steps.append("\(step) \(topic)")
        let offset = number(log.start...log.records.count)
        switch step {
        case .append: source.append(number(1...9), to: topic)
        case .loseLeader, .electLeader: source.setOffline(topic, step == .loseLeader)
        case .loseSegment:
            // A running copy cannot notice a rewind if the leader cannot serve the last copied batch.
            guard !unnoticedRewinds.contains(topic) else { return }
            source.logs[topic]?.unreadable.formUnion(
                offset..<min(offset + number(1...4), log.records.count))
            source.logs[topic]?.servesCorruptBatches = number(0...2) == 0
        case .repairSegments: source.logs[topic]?.unreadable = []
        case .restartBackup: restartBackup()
        case .startChain: startChain()
        case .rewind, .rewindBehindLostSegment:
            source.logs[topic]?.records.removeLast(log.records.count - offset)
            source.logs[topic]?.unreadable = []
            source.append(number(0...1) * 12, to: topic)
            source.connectionCount += 1
            unnoticedRewinds.insert(topic)
            guard step == .rewindBehindLostSegment else { return }
            let end = source.logs[topic]?.records.count ?? 0
            source.logs[topic]?.unreadable = Set(offset..<min(log.records.count, end))
            startChain()
        case .deleteRecords: source.logs[topic]?.start = offset
        case .deleteTopic: source.logs[topic] = nil
        case .recreateTopic: source.create(topic)
        }
    }

    /// Ends all faults of the source, and takes the points after which the backup must be complete.
    func heal() throws {
        for topic in Self.topics {
            source.setOffline(topic, false)
            source.logs[topic]?.unreadable = []
        }
        second += 60
        try takePoint()
    }

    /// Corrupts or removes objects of the chains.
    func damageObjects() {
        let keys = store.keys.filter { ObjectName(key: $0) != nil }
        for _ in 0..<number(1...3) {
            let key = keys[number(0...keys.count - 1)]
            guard var bytes = store[key]?.array else { continue }
            bytes[bytes.count - 1 - number(0...(number(0...1) == 0 ? 60 : bytes.count - 1))] ^= 1
            store[key] = number(0...1) == 0 ? SharedBytes(bytes) : nil
            steps.append("damage \(key)")
        }
    }

    // MARK: Backup

    func restartBackup() {
        guard let head else { return }
        session = BackupSession(after: head, state: state)
        session.previousPoint = WrittenPoint(head, state)
    }

    func startChain() {
        guard head != nil else { return }
        let (previous, chain) = (session.previousPoint, session.head.name.chain + 1)
        session = BackupSession(
            chain: chain, chainID: UUID(high: 1, low: UInt64(chain)), clusterID: "c")
        (session.previousPoint, session.oldestChain) = (previous, 1)
        (head, copied) = (nil, [:])
    }

    func takePoint() throws {
        for _ in 0..<40 {
            guard try runCopyPass(), let candidate = findCut() else {
                session.endAttempt()
                second += 3
                continue
            }
            session.commit(candidate, fetchedOffsets: [:], time: now, interval: .seconds(5))
            session.endAttempt()
            steps.append("point")
            return try storePoint()
        }
        throw BackupError("seed \(seed): the backup takes no point after \(steps)")
    }

    /// Returns true if the pass has read or left out every partition.
    ///
    /// - Parameter hasSettings: False if the backup could not read the configs of the topics before the pass.
    func runCopyPass(hasSettings: Bool = true) throws -> Bool {
        let (topology, ends) = (source.topology, source.offsets(\.records.count))
        session.gapDelay = .seconds(seed % 3 == 0 ? 20 : 2)
        if !session.matches(topology) { session.adopt(topology, now: now) }
        for topic in source.logs.keys {
            session.settings.retention[topic] = RetentionLimits(configs: [
                "cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1",
            ])
        }
        session.settings.compactedTopics = Set(source.logs.filter { !$1.keys.isEmpty }.keys)
        if !hasSettings {
            (session.settings.retention, session.settings.compactedTopics) = ([:], [])
        }
        session.beginPass()
        session.receive(logStarts: source.offsets(\.start), now: now)
        session.receive(highWatermarks: ends, in: topology, now: now)
        session.receive(connectionCount: source.connectionCount)
        let failed = try session.partitions.filter { partition in
            guard let end = ends[partition], let epoch = topology.partitions[partition]?.leaderEpoch
            else { return true }
            while let fetch = session.fetch(of: partition, upTo: end, leaderEpoch: epoch) {
                let result = try source.respond(to: fetch)
                let outcome = Result { try session.receive(result, of: fetch, now: now) }
                guard case .success(true) = outcome else { return true }
            }
            return false
        }
        let instant = Instant.zero + .seconds(second)
        guard failed.isEmpty || session.leaveOut(failed, now: instant, timeout: .seconds(10)) else {
            return false
        }
        session.completePass(startedAt: now)
        return true
    }

    private func findCut() -> BackupSession.Candidate? {
        session.beginAttempt()
        for _ in 0..<HighWatermarkReadings.readingsPerSearch {
            session.receive(highWatermarks: source.offsets(\.records.count))
            session.receive(producersWithoutPendingMarkers: [])
        }
        guard case .found(let candidate) = session.search(in: source.topology) else { return nil }
        return candidate
    }

    private func storePoint() throws {
        let (manifest, chunks) = session.takeObject()
        let pieces = try codec.encode(manifest, chunks: chunks, salt: UUID(high: 3, low: 4))
        let object = SharedBytes(joining: pieces)
        store[manifest.name.description] = object
        store[manifest.name.endPointerKey] = .empty
        head = try codec.manifest(of: manifest.name, in: object)
        try state.apply(manifest)
        for chunk in chunks {
            copied[chunk.log, default: [:]].merge(try Self.records(in: chunk)) { $1 }
        }
        for partition in try RestorePoint(manifest, state).partitions {
            let name = partition.log.partition
            if state.unreadPartitions[name] == nil { unnoticedRewinds.remove(name.topic) }
            for (offset, record) in copied[partition.id] ?? [:]
            where partition.cut.offsets.contains(offset) {
                held[name.topic, default: [:]][record, default: []].insert(manifest.name.chain)
            }
        }
    }

    private static func records(in chunk: LogChunk) throws -> [Offset: Int64] {
        var records: [Offset: Int64] = [:]
        var batches = RecordBatchSequence(chunk.batches)
        while let batch = try batches.next() {
            if batch.recordCount > 0 {
                records[batch.baseOffset] = batch.header.maxTimestamp.rawValue
            }
        }
        return records
    }

    // MARK: Restore

    private func wait<Value>(
        on location: BackupLocation,
        _ operation: @escaping (@escaping BackupLocation.Completion<Value>) -> Void
    ) throws -> Value {
        var result: Result<Value, BackupError>?
        LoopBound({ operation { result = $0 } }, on: location.loop).post { $0() }
        _ = time.advance(atMost: .seconds(600)) { result != nil }
        guard let result else { throw BackupError("seed \(seed): an operation has not ended") }
        return try result.get()
    }

    /// Returns the verdict on the newest point, and the records that a restore of that point reads.
    func restore() throws -> (verdict: RestoreVerdict, records: Set<Int64>) {
        let process = SimulatedProcess(host: "restore", time: time)
        defer { process.end() }
        let location = BackupLocation(
            store.client(for: process), codec: codec, loop: SimulatedLoop(process, number: 0))
        let found: LocatedPoint = try wait(on: location) { location.findPoint(at: nil, then: $0) }
        let verdict: RestoreVerdict = try wait(on: location) {
            location.verdict(on: found, readsRecords: true, onProgress: { _ in }, then: $0)
        }
        let selection = RestoreSelection(found.point.partitions, of: found.point)
        let scan = ObjectScan(found.sequences, of: found.chain, in: location, selection: selection)
        {
            selection.needs($0)
        }
        // The restore must find no damage that the verdict has not named.
        scan.acceptsLoss = { lost in verdict.lostRanges.contains { $0.sentence == lost.sentence } }
        var records: Set<Int64> = []
        while true {
            let object: ScannedObject?
            do { object = try wait(on: location) { scan.next(then: $0) } } catch {
                throw BackupError(
                    "seed \(seed): the restore has failed after its verdict: \(error)")
            }
            guard let object else { return (verdict, records) }
            for case .records(let chunk) in object.parts {
                let cut = found.point.state.cuts[chunk.log]?.offsets
                records.formUnion(
                    try Self.records(in: chunk).filter { cut?.contains($0.key) == true }.values)
            }
        }
    }

    /// Checks the restore of the newest point, and returns the topics whose loss the operator must accept.
    @discardableResult
    func checkRestore() throws -> [Identifier] {
        let (verdict, restored): (RestoreVerdict, Set<Int64>)
        do { (verdict, restored) = try restore() } catch let error as BackupError
            where error.kind == .damagedObject && steps.last?.hasPrefix("damage") == true
        {
            return Self.topics
        }
        let kept = (session.previousPoint?.neededChains ?? []).union([session.head.name.chain])
        for topic in Self.topics {
            let current = source.logs[topic].map { Set($0.records[$0.start...]) } ?? []
            let missing = current.union((held[topic] ?? [:]).keys).subtracting(restored)
            if !missing.isEmpty, !verdict.topicsWithLosses.contains(topic) {
                Issue.record(
                    "seed \(seed): \(topic) silently lacks \(missing.sorted()) after \(steps)")
            }
            // A loss that the timeline reports expires with its chain. All other records must stay in the location.
            let isReported = verdict.losses.contains { $0.topic == topic }
            if !isReported, held[topic]?.values.contains(where: kept.isDisjoint) == true {
                Issue.record(
                    "seed \(seed): retention would delete the last copy of \(topic) after \(steps)")
            }
        }
        return verdict.topicsWithLosses
    }
}

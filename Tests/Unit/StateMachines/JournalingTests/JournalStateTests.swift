import Bytes
import Model
import Testing

@testable import Journaling

@Suite("JournalState")
struct JournalStateTests {
    private static let commit = JournalEntry.sample().encoded
    private let start = Instant.zero + .seconds(100)

    /// Returns the state of an empty journal. Unless `isNew` is true, its file already has its full size. The
    /// journal retains its groups until the test releases them.
    private func makeState(capacity: Int = JournalHeader.capacityMin, isNew: Bool = false)
        -> JournalState
    {
        var header = JournalHeader(salt: 77, capacity: capacity)
        header.initializedBytes = isNew ? 0 : capacity
        var state = JournalState(header: header, memoryBytes: 16 << 20)
        _ = state.retainGroups()
        return state
    }

    private func write(in effects: [JournalState.Effect]?) -> JournalState.Write? {
        for case .write(let write) in effects ?? [] { return write }
        return nil
    }

    @Test func `commits that arrive during a sync share the next sync`() {
        var state = makeState()
        #expect(write(in: state.submit(Self.commit, now: start))?.commits.count == 1)
        for _ in 0..<3 { _ = state.submit(Self.commit, now: start) }
        let effects = state.writeSynced(now: start)
        #expect(effects.first == .complete(count: 1, isDurable: true))
        #expect(write(in: effects).map { [$0.position, $0.commits.count] } == [4_096, 3])
    }

    @Test func `the file grows in steps and only during the first pass over the ring`() {
        var state = makeState(capacity: 9 << 20, isNew: true)
        var growths: [Range<Int>] = []
        for index in 0..<3_000 {
            growths += write(in: state.submit(Self.commit, now: start)).map { [$0.growth] } ?? []
            let effects = state.writeSynced(now: start)
            if write(in: effects) != nil { _ = state.writeSynced(now: start) }
            guard index.isMultiple(of: 100) else { continue }
            let position = state.retainGroups()
            _ = state.releaseGroups(below: position, now: start)
            _ = state.writeSynced(now: start)
        }
        let ends = growths.filter { !$0.isEmpty }.map { $0.upperBound - JournalHeader.blockSize }
        #expect(ends == (1...9).map { $0 << 20 })
    }

    @Test(arguments: [0, 2])
    func `the header states a new file size only in the sync after the growth`(waiting: Int) {
        var state = makeState(isNew: true)
        let growing = write(in: state.submit(Self.commit, now: start))
        for _ in 0..<waiting { _ = state.submit(Self.commit, now: start) }
        let next = write(in: state.writeSynced(now: start))
        #expect(growing?.header == nil && next?.commits.count == waiting)
        #expect(next?.header?.initializedBytes == JournalHeader.capacityMin)
        #expect(write(in: state.writeFoundNoSpace(now: start)) == nil)
    }

    @Test func `syncs are spaced only for a while after a slow sync`() {
        var state = makeState(capacity: 1 << 20)
        /// Returns true if a commit directly after a fast sync at `time` must wait.
        func isDelayed(at time: Instant) -> Bool {
            _ = state.submit(Self.commit, now: time)
            _ = state.writeSynced(now: time)
            let wakeTime = time + JournalState.syncSpacing
            let isDelayed = state.submit(Self.commit, now: time) == [.wake(at: wakeTime)]
            if isDelayed { #expect(write(in: state.wake(at: wakeTime, now: wakeTime)) != nil) }
            _ = state.writeSynced(now: wakeTime)
            return isDelayed
        }
        let before = isDelayed(at: start)
        _ = state.submit(Self.commit, now: start + .seconds(1))
        _ = state.writeSynced(now: start + .seconds(1) + JournalState.slowSync)
        let delays = [
            before, isDelayed(at: start + .seconds(2)), isDelayed(at: start + .seconds(7)),
        ]
        #expect(delays == [false, true, false])
    }

    @Test func `the journal releases the groups below the retained position with a synced header`()
    {
        var state = makeState()
        _ = state.submit(Self.commit, now: start)
        #expect(state.writeSynced(now: start) == [.complete(count: 1, isDurable: true)])
        let position = state.retainGroups()
        _ = state.submit(Self.commit, now: start)
        _ = state.writeSynced(now: start)
        #expect(
            write(in: state.releaseGroups(below: position, now: start))?.header?.firstLive == 4_096)
        let liveBeforeSync = state.liveBytes
        _ = state.writeSynced(now: start)
        #expect([liveBeforeSync, state.liveBytes] == [8_192, 4_096])
    }

    @Test(arguments: [1, 8])
    func `the journal releases groups once per second, unless half of the ring is in use`(
        groups: Int
    ) {
        var state = makeState()
        var effects: [JournalState.Effect] = []
        for count in [1, groups] {
            _ = state.retainGroups()
            for _ in 0..<count {
                _ = state.submit(Self.commit, now: start)
                _ = state.writeSynced(now: start)
            }
            effects = state.releaseGroups(below: nil, now: start)
            _ = state.writeSynced(now: start)
        }
        let isDelayed = effects == [.wake(at: start + JournalState.releaseInterval)]
        #expect(isDelayed == (groups == 1) && state.liveBytes == (isDelayed ? 4_096 : 0))
    }

    @Test func `a group that is synced after the flush of its logs is released too`() {
        var state = makeState()
        _ = state.submit(Self.commit, now: start)
        #expect(state.releaseGroups(below: nil, now: start).isEmpty)
        #expect(write(in: state.writeSynced(now: start))?.header?.firstLive == 4_096)
    }

    @Test func `a full ring rejects commits`() {
        var state = makeState()
        var fractions: [Double] = []
        while state.submit(Self.commit, now: start) != nil {
            _ = state.writeSynced(now: start)
            fractions.append(state.usedFraction)
        }
        #expect(fractions == (1...16).map { Double($0) / 16 })
        #expect(!state.canAcceptCommit(ofSize: 1))
    }

    @Test(arguments: [200_000, 3 << 20, 16 << 20])
    func `the journal rejects commits that would exceed its memory budget`(budget: Int) {
        var state = JournalState(
            header: JournalHeader(salt: 77, capacity: 256 << 20), memoryBytes: budget)
        let commit = SharedBytes([UInt8](repeating: 1, count: state.commitBytesMax))
        // The journal also holds the encoded copy of the group in flight.
        var usedBytes = JournalGroup.size(entryBytes: commit.count)
        while state.submit(commit, now: start) != nil { usedBytes += commit.count }
        #expect((budget / 2...budget).contains(usedBytes))
    }

    @Test func `closing fails the pending commits and a pending drain`() {
        var state = makeState()
        for _ in 0..<2 { _ = state.submit(Self.commit, now: start) }
        _ = state.drain(now: start)
        #expect(state.close() == [.complete(count: 2, isDurable: false), .drained(isEmpty: false)])
        #expect(state.writeSynced(now: start).isEmpty)
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `a power loss keeps every durable commit in the journal or in a flushed log`(seed: UInt64)
    {
        var model = JournalModel(seed: seed)
        for _ in 0..<400 { model.step() }
        model.drain()
        #expect(model.violations == [])
        #expect(model.state.header.firstLive > model.state.header.capacity, "the ring must wrap")
    }
}

/// A driver that executes the effects of a `JournalState` in a random order, and checks the file after each write.
private struct JournalModel {
    var state: JournalState
    private(set) var violations: [String] = []
    private var random: PRNG
    private var now = Instant.zero
    private var image = JournalImage()
    private var write: JournalState.Write?
    private var timers: [Instant] = []
    private var nextCommit: Int64 = 0
    private var pending: [Int64] = []
    private var durable: [Int64] = []
    /// The commits whose logs are not flushed yet, each with the position that it retains.
    private var unflushed: [(commit: Int64, position: Int)] = []
    private var flushedEnd: Int64 = 0
    private var isDrained: Bool?

    init(seed: UInt64) {
        random = PRNG(seed: seed)
        state = JournalState(header: image.header, memoryBytes: 16 << 20)
    }

    mutating func step(hasFaults: Bool = true) {
        now = now + .milliseconds(random.nextInt(4) == 0 ? random.nextInt(2_000) : 0)
        switch random.nextInt(6) {
        case 0, 1:
            let entry = JournalEntry.sample(offset: nextCommit, size: 1 + random.nextInt(7_000))
            unflushed.append((nextCommit, state.retainGroups()))
            guard let effects = state.submit(entry.encoded, now: now) else {
                unflushed.removeLast()
                return
            }
            pending.append(nextCommit)
            nextCommit += 1
            perform(effects)
        case 2, 3: finishWrite(findsNoSpace: hasFaults && random.nextInt(10) == 0)
        case 4:
            unflushed.removeFirst(random.nextInt(unflushed.count + 1))
            flushedEnd = unflushed.first?.commit ?? nextCommit
            perform(state.releaseGroups(below: unflushed.first?.position, now: now))
        default:
            let due = timers.filter { $0 <= now }
            timers.removeAll { $0 <= now }
            for time in due { perform(state.wake(at: time, now: now)) }
        }
    }

    mutating func drain() {
        perform(state.drain(now: now))
        for _ in 0..<500 where isDrained == nil { step(hasFaults: false) }
        if isDrained != true || !pending.isEmpty || durable.contains(where: { $0 >= flushedEnd }) {
            violations.append("the journal was not drained")
        }
    }

    private mutating func finishWrite(findsNoSpace: Bool) {
        guard let write else { return }
        self.write = nil
        var torn = image
        torn.grow(by: write.growth.count) { random.nextInt(2) == 0 }
        if !write.commits.isEmpty {
            torn.write(write.commits, at: write.position) { random.nextInt(2) == 0 }
        }
        if let header = write.header, random.nextInt(2) == 0 { torn.header = header }
        check(torn)
        guard !findsNoSpace else { return perform(state.writeFoundNoSpace(now: now)) }
        image.grow(by: write.growth.count)
        if !write.commits.isEmpty { image.write(write.commits, at: write.position) }
        image.header = write.header ?? image.header
        perform(state.writeSynced(now: now))
        check(image)
    }

    private mutating func check(_ image: JournalImage) {
        let (found, isDamaged) = image.scan()
        if isDamaged { violations.append("an undamaged journal counts as damaged") }
        if found != found.sorted() { violations.append("a stale group was replayed: \(found)") }
        for commit in durable where commit >= flushedEnd && !found.contains(commit) {
            violations.append("commit \(commit) is lost")
        }
    }

    private mutating func perform(_ effects: [JournalState.Effect]) {
        for effect in effects {
            switch effect {
            case .write(let next):
                if write != nil { violations.append("two writes are in flight") }
                write = next
            case .complete(let count, let isDurable):
                if isDurable { durable += pending.prefix(count) }
                pending.removeFirst(count)
            case .wake(let time): timers.append(time)
            case .drained(let isEmpty): isDrained = isEmpty
            }
        }
    }
}

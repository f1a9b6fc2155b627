internal import Model
internal import Ports

/// A parked fetch's interest in the partitions of one loop. Fires at most once, then is dead.
final class FetchWatch {
    /// Nil once it is dead: partitions keep dead watches for a while, and must not keep what was answered.
    private var operation: LoopBound<FetchOperation>?
    private let round: Int
    let isFollower: Bool
    /// Whether it hears of a moved high watermark.
    var heedsHighWatermark: Bool

    init(operation: LoopBound<FetchOperation>, round: Int, isFollower: Bool) {
        self.operation = operation
        self.round = round
        self.isFollower = isFollower
        heedsHighWatermark = !isFollower
    }

    var isDead: Bool { operation == nil }

    func fire() {
        guard let operation else { return }
        self.operation = nil
        let round = self.round
        // Posted even on the own loop: what else this turn appends is then read in one go.
        operation.postGathered { $0.woken(round: round) }
    }

    /// The fetch was answered.
    func cancel() { operation = nil }
}

/// The parked fetches, and the sessions in which it rests, that a partition must wake.
struct WatchList {
    private var fetches = Watches<FetchWatch>()
    private var sessions = Watches<SessionWatch>()
    /// How often something has happened that a reader may want to know.
    private(set) var changeCount = 0

    mutating func add(_ watch: FetchWatch) { fetches.add(watch) }

    mutating func add(_ watch: SessionWatch) { sessions.add(watch) }

    /// New records at the log's end.
    mutating func fireFollowers() {
        changeCount += 1
        sessions.fire { $0.isFollower }
        fetches.fire { $0.isFollower }
    }

    /// A moved high watermark.
    mutating func fireForHighWatermark() {
        noteChange()
        fetches.fire { $0.heedsHighWatermark }
    }

    /// Something else that is no reason to answer a fetch, but that the next one must look at.
    mutating func noteChange() {
        changeCount += 1
        sessions.fire { _ in true }
    }

    mutating func fireAll() {
        noteChange()
        fetches.fire { _ in true }
    }
}

/// Fires once, unless it is dead before.
private protocol Watch: AnyObject {
    var isDead: Bool { get }
    func fire()
}

extension FetchWatch: Watch {}
extension SessionWatch: Watch {}

/// Watches in the order of their coming.
private struct Watches<Element: Watch> {
    private static var sweepMin: Int { 8 }

    private var list: [Element] = []
    /// Dead watches are cleared away when the list has grown to this.
    private var sweepAt = sweepMin

    mutating func add(_ watch: Element) {
        if list.count >= sweepAt {
            list.removeAll { $0.isDead }
            sweepAt = max(Self.sweepMin, list.count * 2)
        }
        list.append(watch)
    }

    mutating func fire(_ isMeant: (Element) -> Bool) {
        guard !list.isEmpty else { return }
        for watch in list where isMeant(watch) { watch.fire() }
        list.removeAll { $0.isDead }
    }
}

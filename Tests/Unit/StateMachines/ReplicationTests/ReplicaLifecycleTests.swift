import Model
import Replication
import Testing

@Suite("The life cycle of a running replica")
struct ReplicaLifecycleTests {
    private func building(from source: ReplicaLifecycle.Source) -> ReplicaLifecycle {
        var lifecycle = ReplicaLifecycle()
        lifecycle.buildStarted(from: source)
        return lifecycle
    }

    @Test func `a replica is paused only for the swap of its replacement`() {
        var lifecycle = building(from: .leader)
        #expect(!lifecycle.isPaused)
        let hasBegun = lifecycle.beginSwap()
        #expect(hasBegun && lifecycle.isPaused)
        lifecycle.replacementEnded()
        #expect(lifecycle.state == .serving)
    }

    @Test func `discarding the replacement ends the attempt but not the rebuild`() {
        var lifecycle = building(from: .leader)
        lifecycle.rebuild = LogRebuild()
        lifecycle.rebuild?.attemptStarted(now: .zero)
        lifecycle.replacementEnded()
        #expect(lifecycle.rebuild?.isAttemptDue(logEnd: .zero, now: .zero) == true)
    }

    @Test func `an interrupted swap keeps the replacement`() {
        var lifecycle = building(from: .ownLog)
        _ = lifecycle.beginSwap()
        lifecycle.swapInterrupted()
        #expect(lifecycle.state == .building(.ownLog))
    }

    @Test func `a swap waits for a truncation`() {
        var lifecycle = building(from: .ownLog)
        lifecycle.truncationStarted()
        var results = [lifecycle.beginSwap()]
        lifecycle.truncationEnded()
        results.append(lifecycle.beginSwap())
        #expect(results == [false, true])
    }

    @Test func `a truncation continues while a replacement starts and is discarded`() {
        var lifecycle = ReplicaLifecycle()
        lifecycle.truncationStarted()
        lifecycle.buildStarted(from: .ownLog)
        #expect(lifecycle.state == .truncating(whileBuilding: .ownLog))
        lifecycle.replacementEnded()
        #expect(lifecycle.state == .truncating(whileBuilding: nil))
        lifecycle.truncationEnded()
        #expect(lifecycle.state == .serving)
    }

    @Test func `a rebuild supersedes a move only if the log is damaged`() {
        #expect(ReplicaLifecycle().mayStartRebuild(isLogDamaged: false))
        #expect(!building(from: .ownLog).mayStartRebuild(isLogDamaged: false))
        #expect(building(from: .ownLog).mayStartRebuild(isLogDamaged: true))
        #expect(!building(from: .leader).mayStartRebuild(isLogDamaged: true))
    }

    @Test func `no rebuild starts during a truncation`() {
        var lifecycle = ReplicaLifecycle()
        lifecycle.truncationStarted()
        #expect(!lifecycle.mayStartRebuild(isLogDamaged: true))
    }
}

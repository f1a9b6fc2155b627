package import Model
internal import Ports
internal import ServerCore

/// A scatter-gather helper that visits each partition of a request on that partition's event loop.
///
/// A visit receives the partition's position in the request, at which the caller stores the result. The helper is not
/// generic over the results, because the compiler would not specialize it for callers in other modules.
package enum PartitionQuery {
    package typealias Visit = @Sendable (ReplicaManager, PartitionKey, _ position: Int) -> Void
    /// A visit that calls `done` when it has finished, possibly later but on the same loop.
    package typealias AsyncVisit =
        @Sendable (ReplicaManager, PartitionKey, _ position: Int, _ done: @escaping () -> Void) ->
        Void

    private struct Target {
        let key: PartitionKey
        let position: Int
    }

    /// Calls `visit` for each key that is not nil, and then calls `finish` on the calling loop.
    ///
    /// - Parameter readsHighWatermark: True if `visit` must see previously acknowledged writes (`ReadBarrier`).
    package static func run(
        on home: ReplicaManager, _ keys: [PartitionKey?], readsHighWatermark: Bool = false,
        visit: @escaping Visit, finish: @escaping () -> Void
    ) {
        run(on: home, keys, readsHighWatermark: readsHighWatermark) { owner, key, position, done in
            visit(owner, key, position)
            done()
        } finish: {
            finish()
        }
    }

    /// Calls `asyncVisit` for each key that is not nil, and then calls `finish` on the calling loop. Each loop visits
    /// its partitions one at a time, and yields when its time slice is used up.
    package static func run(
        on home: ReplicaManager, _ keys: [PartitionKey?], readsHighWatermark: Bool = false,
        asyncVisit visit: @escaping AsyncVisit, finish: @escaping () -> Void
    ) {
        var targets: [Target] = []
        targets.reserveCapacity(keys.count)
        for case (let position, let key?) in keys.enumerated() {
            targets.append(Target(key: key, position: position))
        }
        let byShard = home.context.node.byShard(targets) { $0.key }
        let shards = LoopBound(
            ResultCollector<Void>(count: byShard.count) { _ in finish() }, on: home.context.loop)
        for (index, (shard, targets)) in byShard.enumerated() {
            home.peers[shard].runCoalesced { replicaManager in
                let cursor = Cursor(replicaManager, targets, visit) {
                    shards.runCoalesced { $0.record(index, ()) }
                }
                guard readsHighWatermark else { return cursor.advance() }
                replicaManager.afterAcknowledgedWrites(to: targets.map(\.key)) { cursor.advance() }
            }
        }
    }

    /// The progress of one event loop through its partitions in a `PartitionQuery`.
    private final class Cursor {
        private let replicaManager: ReplicaManager
        private let targets: [Target]
        private let visit: AsyncVisit
        private let finish: () -> Void
        private var visitedCount = 0
        /// True while the cursor waits for a visit that finishes later.
        private var isSuspended = false

        init(
            _ replicaManager: ReplicaManager, _ targets: [Target], _ visit: @escaping AsyncVisit,
            finish: @escaping () -> Void
        ) {
            self.replicaManager = replicaManager
            self.targets = targets
            self.visit = visit
            self.finish = finish
        }

        /// - Parameter isScheduled: True if the `TimeSliceScheduler` is running this call.
        func advance(isScheduled: Bool = false) {
            let (first, scheduler) = (visitedCount, replicaManager.context.timeSliceScheduler)
            let done = visitFinished
            while visitedCount < targets.count {
                let index = visitedCount
                guard isScheduled && index == first || !scheduler.isSliceOver else {
                    replicaManager.context.metrics.network.limitReached(.turnTime)
                    return scheduler.enqueue(isExpensive: index > 0) {
                        self.advance(isScheduled: true)
                    }
                }
                visit(replicaManager, targets[index].key, targets[index].position, done)
                isSuspended = visitedCount == index
                if isSuspended { return }
            }
            finish()
        }

        private func visitFinished() {
            visitedCount += 1
            guard isSuspended else { return }
            isSuspended = false
            advance()
        }
    }
}

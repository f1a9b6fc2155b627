package import Model
internal import Ports
internal import ServerCore

/// A scatter-gather helper that runs one query per partition on that partition's event loop. The results are returned
/// in request order on the calling loop.
package enum PartitionQuery<Query: Sendable, Output: Sendable> {
    /// A query and its target partition. An item without a key gets its result from `unresolved` immediately.
    package struct KeyedQuery {
        package let key: PartitionKey?
        package let query: Query

        package init(key: PartitionKey?, query: Query) {
            self.key = key
            self.query = query
        }
    }

    /// Runs `handler` on each partition's loop, then calls `finish` with all results on the calling loop.
    ///
    /// - Parameter readsHighWatermark: True if `handler` must see previously acknowledged writes (`ReadBarrier`).
    package static func run(
        on home: ReplicaManager, _ items: [KeyedQuery], readsHighWatermark: Bool = false,
        unresolved: (Query) -> Output,
        handler: @escaping @Sendable (ReplicaManager, PartitionKey, Query) -> Output,
        finish: @escaping ([Output]) -> Void
    ) {
        run(
            on: home, items, readsHighWatermark: readsHighWatermark, unresolved: unresolved,
            asyncHandler: { owner, key, query, reply in reply(handler(owner, key, query)) },
            finish: finish)
    }

    /// Runs `asyncHandler` on each partition's loop, then calls `finish` with all results. The handler may reply later,
    /// on the same loop. Each loop handles its partitions one at a time and yields when its time slice is used up.
    package static func run(
        on home: ReplicaManager, _ items: [KeyedQuery], readsHighWatermark: Bool = false,
        unresolved: (Query) -> Output,
        asyncHandler handler: @escaping Handler, finish: @escaping ([Output]) -> Void
    ) {
        let gather = ResultCollector(count: items.count, finish: finish)
        var routed: [(index: Int, key: PartitionKey, query: Query)] = []
        var early: [(Int, Output)] = []
        for (index, item) in items.enumerated() {
            if let key = item.key {
                routed.append((index, key, item.query))
            } else {
                early.append((index, unresolved(item.query)))
            }
        }
        for (index, result) in early { gather.record(index, result) }
        let bound = LoopBound(gather, on: home.context.loop)
        for (shard, list) in home.context.node.byShard(routed, \.key) {
            home.peers[shard].run { replicaManager in
                replicaManager.afterAcknowledgedWrites(
                    to: readsHighWatermark ? list.map(\.key) : []
                ) {
                    Cursor(replicaManager: replicaManager, queries: list, handler: handler) {
                        results in
                        bound.run { gather in
                            for (routed, result) in zip(list, results) {
                                gather.record(routed.index, result)
                            }
                        }
                    }.advance()
                }
            }
        }
    }

    package typealias Handler =
        @Sendable (ReplicaManager, PartitionKey, Query, @escaping (Output) -> Void) -> Void

    /// The progress of one event loop through its partitions in a `PartitionQuery`.
    private final class Cursor {
        private let replicaManager: ReplicaManager
        private let queries: [(index: Int, key: PartitionKey, query: Query)]
        private let handler: Handler
        private let finish: ([Output]) -> Void
        private var results: [Output] = []
        /// True while the cursor waits for an asynchronous reply from `handler`.
        private var isSuspended = false

        init(
            replicaManager: ReplicaManager,
            queries: [(index: Int, key: PartitionKey, query: Query)],
            handler: @escaping Handler, finish: @escaping ([Output]) -> Void
        ) {
            self.replicaManager = replicaManager
            self.queries = queries
            self.handler = handler
            self.finish = finish
        }

        /// - Parameter isScheduled: True if the `TimeSliceScheduler` is running this call.
        func advance(isScheduled: Bool = false) {
            let first = results.count
            while results.count < queries.count {
                let position = results.count
                guard
                    isScheduled && position == first
                        || !replicaManager.context.timeSliceScheduler.isSliceOver
                else {
                    replicaManager.context.metrics.network.limitReached(.turnTime)
                    return replicaManager.context.timeSliceScheduler.enqueue(
                        isExpensive: position > 0
                    ) {
                        self.advance(isScheduled: true)
                    }
                }
                handler(replicaManager, queries[position].key, queries[position].query) { result in
                    self.results.append(result)
                    guard self.isSuspended else { return }
                    self.isSuspended = false
                    self.advance()
                }
                isSuspended = results.count == position
                if isSuspended { return }
            }
            finish(results)
        }
    }
}

internal import Controller
internal import Model
internal import Ports
internal import ServerCore

/// Collects the log end offsets that the controller has requested for a leader election (decision 0138). The collector
/// gets the offsets from the event loops that own the partitions, and keeps them until the broker's next heartbeat
/// reports them. Confined to the quorum loop.
///
/// The broker does not resend the offsets if that heartbeat is lost, because the controller repeats its request in
/// every heartbeat response until it receives them.
final class LogEndCollector {
    private let node: Node
    private let loop: any EventLoop
    private let shards: [LoopBound<any MetadataListener>]
    private var logEnds: [ReplicaLogEnd] = []
    /// The number of shards that have yet to respond.
    private var pendingShards = 0
    /// The latest requests that arrived during a collection. The shards may have applied newer metadata since then.
    private var deferredRequests: [LogEndRequest] = []
    /// Called when log ends are ready to be sent.
    var collected: (() -> Void)?

    init(node: Node, shards: [LoopBound<any MetadataListener>], loop: any EventLoop) {
        self.loop = loop
        self.node = node
        self.shards = shards
    }

    /// Starts to collect the requested log ends, unless an earlier collection is in progress or has not been sent.
    func collect(_ requests: [LogEndRequest]) {
        deferredRequests = pendingShards > 0 ? requests : []
        guard !requests.isEmpty, pendingShards == 0, logEnds.isEmpty else { return }
        let me = LoopBound(self, on: loop)
        pendingShards = shards.count
        for (index, shard) in shards.enumerated() {
            let own = requests.filter { node.shardIndex(of: $0.key) == index }
            shard.post { shard in
                let found = own.compactMap { shard.logEnd(for: $0) }
                me.post { $0.add(found) }
            }
        }
    }

    private func add(_ found: [ReplicaLogEnd]) {
        logEnds += found
        pendingShards -= 1
        guard pendingShards == 0 else { return }
        if logEnds.isEmpty { collect(deferredRequests) } else { collected?() }
    }

    /// Removes and returns the collected log ends.
    func takeLogEnds() -> [ReplicaLogEnd] {
        defer { logEnds = [] }
        return logEnds
    }
}

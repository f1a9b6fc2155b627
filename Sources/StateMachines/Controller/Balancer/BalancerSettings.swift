internal import Balancing
internal import Configuration
internal import Metadata
internal import Model

/// The `balancer.…` settings of the active controller.
struct BalancerSettings: Sendable {
    let isSelfBalancing: Bool
    let interval: Duration
    let deadBrokerTimeout: Duration
    let thresholdPercent: Int
    let diskImbalanceMinBytes: Int64
    let diskCooldown: Duration
    let excludedTopics: Set<Identifier>
    /// The replication throttle in bytes per second. A negative number disables throttling.
    let throttle: Int64
    let movesMax: Int
    let movesPerBrokerMax: Int

    init(_ settings: BrokerSettings) {
        isSelfBalancing = settings.flag("balancer.enable")
        interval = settings.duration("balancer.interval.ms")
        deadBrokerTimeout = settings.duration("balancer.dead.broker.timeout.ms")
        thresholdPercent = settings.int("balancer.imbalance.threshold.percent")
        diskImbalanceMinBytes = Int64(settings.int("balancer.disk.imbalance.min.bytes"))
        diskCooldown = settings.duration("balancer.disk.cooldown.ms")
        excludedTopics = Set(settings.list("balancer.exclude.topics").map(Identifier.init))
        throttle = Int64(settings.int("balancer.throttle.bytes.per.second"))
        movesMax = settings.int("balancer.max.moves")
        movesPerBrokerMax = settings.int("balancer.max.moves.per.broker")
    }
}

extension MetadataImage {
    /// Returns a dynamic config of the cluster-wide broker default.
    func clusterConfig(_ name: String) -> String? { config(name, of: ConfigResource(.broker, "")) }

    /// The brokers that must hold no replicas, and therefore receive no new replicas.
    var drainedBrokers: Set<BrokerID> { BalancerRequests.drainedBrokers { clusterConfig($0) } }

    var undrainedBrokers: [BrokerRegistration] {
        let drained = drainedBrokers
        return allBrokers.filter { !drained.contains($0.id) }
    }
}

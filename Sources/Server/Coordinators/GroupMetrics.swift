internal import Groups
internal import InternalRecords
internal import Model
internal import Telemetry

/// The metrics of one loop's group coordinators. Only that loop updates them.
final class GroupMetrics {
    private let rebalances: Counter
    private let commits: Counter
    private let deletions: Counter
    private let targets: Counter
    private let work: Gauge
    private let loadTime: Gauge
    private let classicGroups: Gauge
    private let consumerGroups: Gauge
    private let shareGroups: Gauge
    private let streamsGroups: Gauge
    private let offsets: Gauge
    private let loading: Gauge
    private let active: Gauge
    private let classicStates: StateGauges
    private let consumerStates: StateGauges
    private let shareStates: StateGauges
    private let streamsStates: StateGauges
    private var longestLoad: Int64 = 0

    init(registry: Metrics) {
        rebalances = registry.counter(MetricCatalog.groupRebalances)
        commits = registry.counter(MetricCatalog.offsetCommits)
        deletions = registry.counter(MetricCatalog.offsetDeletions)
        targets = registry.counter(MetricCatalog.groupTargetsOffloaded)
        work = registry.gauge(MetricCatalog.coordinatorWork)
        loadTime = registry.gauge(MetricCatalog.groupLoadTime)
        classicGroups = registry.gauge(MetricCatalog.groups, "classic")
        consumerGroups = registry.gauge(MetricCatalog.groups, "consumer")
        shareGroups = registry.gauge(MetricCatalog.groups, "share")
        streamsGroups = registry.gauge(MetricCatalog.groups, "streams")
        offsets = registry.gauge(MetricCatalog.groupOffsets)
        loading = registry.gauge(MetricCatalog.groupPartitions, "loading")
        active = registry.gauge(MetricCatalog.groupPartitions, "active")
        classicStates = StateGauges(
            registry, MetricCatalog.classicGroupStates,
            ["Empty", "PreparingRebalance", "CompletingRebalance", "Stable"])
        consumerStates = StateGauges(
            registry, MetricCatalog.consumerGroupStates,
            ["Empty", "Assigning", "Reconciling", "Stable"])
        shareStates = StateGauges(registry, MetricCatalog.shareGroupStates, ["Empty", "Stable"])
        streamsStates = StateGauges(
            registry, MetricCatalog.streamsGroupStates,
            ["Empty", "NotReady", "Assigning", "Reconciling", "Stable"])
    }

    func recordRebalance() { rebalances.add() }

    func recordTargetAssignment() { targets.add() }

    func recordLoadTime(took: Duration) {
        longestLoad = max(longestLoad, took.inMilliseconds)
        loadTime.set(longestLoad)
    }

    func recordWrite(_ records: [GroupRecord]) {
        for record in records {
            guard case .offset(_, let value) = record else { continue }
            // Pattern matching is cheaper than a comparison with nil.
            if case .some = value { commits.add() } else { deletions.add() }
        }
    }

    /// Recomputes the gauges. Called once a second.
    func updateGauges(_ coordinators: [GroupCoordinator], work: Int) {
        self.work.set(Int64(work))
        var classic: [String: Int] = [:]
        var consumer: [String: Int] = [:]
        var share: [String: Int] = [:]
        var streams: [String: Int] = [:]
        var offsets = 0
        var loading = 0
        for coordinator in coordinators {
            let counts = coordinator.stateMachine.groupCounts
            classic.merge(counts.classic, uniquingKeysWith: +)
            consumer.merge(counts.consumer, uniquingKeysWith: +)
            share.merge(counts.share, uniquingKeysWith: +)
            streams.merge(counts.streams, uniquingKeysWith: +)
            offsets += counts.offsets
            if coordinator.isLoading { loading += 1 }
        }
        self.offsets.set(Int64(offsets))
        self.loading.set(Int64(loading))
        active.set(Int64(coordinators.count - loading))
        classicGroups.set(Int64(classic.values.reduce(0, +)))
        consumerGroups.set(Int64(consumer.values.reduce(0, +)))
        shareGroups.set(Int64(share.values.reduce(0, +)))
        streamsGroups.set(Int64(streams.values.reduce(0, +)))
        classicStates.set(classic)
        consumerStates.set(consumer)
        shareStates.set(share)
        streamsStates.set(streams)
    }
}

/// The gauges that count the groups of one type by state.
private struct StateGauges {
    private let gauges: [(state: String, gauge: Gauge)]

    init(_ registry: Metrics, _ metric: MetricDefinition, _ states: [String]) {
        gauges = states.map { ($0, registry.gauge(metric, $0)) }
    }

    func set(_ counts: [String: Int]) {
        for (state, gauge) in gauges { gauge.set(Int64(counts[state] ?? 0)) }
    }
}

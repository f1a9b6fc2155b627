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
        rebalances = registry.counter(Catalogue.groupRebalances)
        commits = registry.counter(Catalogue.offsetCommits)
        deletions = registry.counter(Catalogue.offsetDeletions)
        targets = registry.counter(Catalogue.groupTargetsOffloaded)
        work = registry.gauge(Catalogue.coordinatorWork)
        loadTime = registry.gauge(Catalogue.groupLoadTime)
        classicGroups = registry.gauge(Catalogue.groups, "classic")
        consumerGroups = registry.gauge(Catalogue.groups, "consumer")
        shareGroups = registry.gauge(Catalogue.groups, "share")
        streamsGroups = registry.gauge(Catalogue.groups, "streams")
        offsets = registry.gauge(Catalogue.groupOffsets)
        loading = registry.gauge(Catalogue.groupPartitions, "loading")
        active = registry.gauge(Catalogue.groupPartitions, "active")
        classicStates = StateGauges(
            registry, Catalogue.classicGroupStates,
            ["Empty", "PreparingRebalance", "CompletingRebalance", "Stable"])
        consumerStates = StateGauges(
            registry, Catalogue.consumerGroupStates,
            ["Empty", "Assigning", "Reconciling", "Stable"])
        shareStates = StateGauges(registry, Catalogue.shareGroupStates, ["Empty", "Stable"])
        streamsStates = StateGauges(
            registry, Catalogue.streamsGroupStates,
            ["Empty", "NotReady", "Assigning", "Reconciling", "Stable"])
    }

    func rebalanced() { rebalances.add() }

    func madeTarget() { targets.add() }

    func loaded(took: Duration) {
        longestLoad = max(longestLoad, took.inMilliseconds)
        loadTime.set(longestLoad)
    }

    func wrote(_ records: [GroupRecord]) {
        for record in records {
            guard case .offset(_, let value) = record else { continue }
            if value == nil { deletions.add() } else { commits.add() }
        }
    }

    /// Recomputes the gauges. Called once a second.
    func count(_ coordinators: [GroupCoordinator], work: Int) {
        self.work.set(Int64(work))
        var classic: [String: Int] = [:]
        var consumer: [String: Int] = [:]
        var share: [String: Int] = [:]
        var streams: [String: Int] = [:]
        var offsets = 0
        var loading = 0
        for coordinator in coordinators {
            let census = coordinator.mind.census
            classic.merge(census.classic, uniquingKeysWith: +)
            consumer.merge(census.consumer, uniquingKeysWith: +)
            share.merge(census.share, uniquingKeysWith: +)
            streams.merge(census.streams, uniquingKeysWith: +)
            offsets += census.offsets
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

internal import ClientRuntime
internal import Model
internal import Platform

/// A background task that takes `UsageSample`s. Sampling starts with the first request for a sample, and stops an hour
/// after the last request.
///
/// The interval grows with the size of the cluster, so that sampling takes a roughly constant share of a processor.
actor UsageSampler {
    private static let intervalMin = Duration.seconds(2)
    private static let intervalPerEntry = Duration.milliseconds(1)
    /// The minimum sampling interval while the console is idle. The console is idle after this long without a request.
    private static let idleInterval = Duration.seconds(20)
    /// How long a request waits if no sample exists yet.
    private static let waitMax = Duration.milliseconds(600)

    private let admin: Admin
    private let topology: CachedValue<Topology>
    private let groups: CachedValue<GroupList>
    nonisolated let ages: RecordTimestampCache
    private var latest: UsageSample?
    private var history = UsageHistory()
    private var lastRequest = Instant.zero
    private var task: Task<Void, Never>?
    private var isClosed = false

    init(
        _ admin: Admin, ages: RecordTimestampCache, topology: CachedValue<Topology>,
        groups: CachedValue<GroupList>
    ) {
        (self.admin, self.topology, self.groups) = (admin, topology, groups)
        self.ages = ages
    }

    /// Returns the latest sample and the history, and starts sampling. The sample is nil until the first sample is
    /// ready.
    func latestUsageSample(waits: Bool = true) async -> (
        sample: UsageSample?, history: UsageHistory
    ) {
        let start = SystemClock.monotonic()
        lastRequest = start
        if task == nil, !isClosed { task = Task(priority: .utility) { await sampleUntilIdle() } }
        while waits, latest == nil, SystemClock.monotonic() - start < Self.waitMax {
            do { try await Task.sleep(for: .milliseconds(10)) } catch { break }
        }
        return (latest, history)
    }

    func close() {
        isClosed = true
        task?.cancel()
    }

    private func sampleUntilIdle() async {
        while SystemClock.monotonic() - lastRequest < UsageHistory.span {
            let interval = await takeSample()
            let finished = SystemClock.monotonic()
            do {
                try await Task.sleep(for: interval)
                while SystemClock.monotonic() - lastRequest > Self.idleInterval,
                    SystemClock.monotonic() - finished < Self.idleInterval
                {
                    try await Task.sleep(for: Self.intervalMin)
                }
            } catch {
                break
            }
        }
        (task, latest, history) = (nil, nil, UsageHistory())
    }

    /// Takes a sample and returns the time until the next sample is due.
    private func takeSample() async -> Duration {
        do {
            // List the groups before loading the topology. A broker that has just failed delays the group listing, so
            // the topology that is loaded afterwards already omits that broker.
            let listed = try await groups.value().groups
            let topology = try await topology.value()
            let sample = await UsageSample.load(topology, listed, after: latest, using: admin, ages)
            latest = sample
            history.append(sample)
            return Self.intervalMin + Self.intervalPerEntry
                * sample.sampledEntryCount(topology)
        } catch {
            // The error is not logged here, because the routes load the same topology and groups and report the error.
            // The previous sample is discarded, because the pages would show its values as current.
            latest = nil
            return Self.intervalMin
        }
    }
}

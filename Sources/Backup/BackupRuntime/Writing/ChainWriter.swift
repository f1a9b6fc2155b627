internal import BackupCore
internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports

/// The driver of a `BackupSession`. The writer runs rounds until it is stopped. It uploads one object at a time, and
/// fetches the batches of the next object during the upload.
final class ChainWriter {
    /// The state that the writers of one backup share.
    final class Context {
        let configuration: BackupConfiguration
        let source: SourceCluster
        let location: BackupLocation
        let entropy: any RandomSource
        var onEvent: (BackupEvent) -> Void
        /// The time before which the rate limit allows no fetch.
        var nextFetchTime = Instant.zero
        /// The last time at which records were fetched or an object was stored.
        var progressTime: Instant
        /// The newest stored point. A new chain continues the timeline of this point.
        var newestPoint: WrittenPoint?

        init(
            _ configuration: BackupConfiguration, source: SourceCluster, location: BackupLocation,
            entropy: any RandomSource, onEvent: @escaping (BackupEvent) -> Void
        ) {
            self.configuration = configuration
            self.source = source
            self.location = location
            self.entropy = entropy
            self.onEvent = onEvent
            progressTime = location.loop.now
        }

        /// Reports a failure, and returns true if the operation should be retried. The result is false only if a
        /// one-time backup has made no progress for `onceTimeout`.
        func shouldRetry(after error: BackupError) -> Bool {
            onEvent(.retrying(error))
            return configuration.onceTimeout.map { location.loop.now - progressTime < $0 } ?? true
        }
    }

    /// The total size of the responses to one set of concurrent Fetch requests.
    private static let fetchBytesMax = 8 << 20
    /// The maximum number of partitions in one set of Fetch requests. The limit keeps the cost of a request independent
    /// of the number of partitions that are waiting to be fetched.
    private static let fetchPartitionsMax = 500
    /// The number of consecutive sets of Fetch requests without progress, after which a copy pass gives up.
    private static let emptyFetchesMax = 5
    /// If a copy pass takes at least this long, another copy pass runs before the attempt to find a restore point, so
    /// that the group offsets and the topic list are recent. A round has at most `passesMax` copy passes.
    private static let shortPass = Duration.seconds(1)
    private static let passesMax = 3
    /// `sweepsPerSearch` is the number of sweeps before each search for a cut. `sweepsMax` is the number of sweeps
    /// after which an attempt is abandoned.
    private static let sweepsPerSearch = 3
    private static let sweepsMax = 36
    /// The pause before further sweeps, which gives the undecided transactions time to end.
    private static let undecidedPause = Duration.milliseconds(10)

    private let context: Context
    private var session: BackupSession
    /// Receives the manifest of each object that has a restore point, or the error that has stopped this writer.
    private let onResult: BackupLocation.Completion<ObjectManifest>
    private var topology = ClusterTopology(clusterID: "", brokers: [], partitions: [:])
    private var settingsTime: Instant?
    private var fetchedOffsets: [GroupPartition: GroupOffset] = [:]
    private var roundStart = Instant.zero
    private var failureCount = 0
    /// The size of the Fetch responses that the next object's batches keep in memory. The size includes the batches in
    /// these responses that were already copied or are incomplete.
    private var retainedBytes = 0
    private var isUploading = false
    private var afterUpload: (() -> Void)?
    private var isStopped = false

    init(
        _ session: BackupSession, _ context: Context,
        onResult: @escaping BackupLocation.Completion<ObjectManifest>
    ) {
        self.session = session
        self.context = context
        self.onResult = onResult
    }

    private var loop: any EventLoop { context.location.loop }
    private var source: SourceCluster { context.source }

    func start() {
        roundStart = loop.now
        beginPass(number: 1)
    }

    func stop() { isStopped = true }

    private func stop(with error: BackupError) {
        guard !isStopped else { return }
        isStopped = true
        onResult(.failure(error))
    }

    private func schedule(at time: Instant, _ step: @escaping () -> Void) {
        loop.scheduleTimer(at: time) { [self] in if !isStopped { step() } }
    }

    /// Abandons the round, and starts the next round after a backoff.
    private func retry(after error: BackupError) {
        session.endAttempt()
        guard !isStopped, context.shouldRetry(after: error) else { return stop(with: error) }
        source.changeTopologySource()
        let backoff = Duration.milliseconds(20).doubled(failureCount, upTo: .seconds(1))
        failureCount = min(failureCount + 1, 16)
        schedule(at: loop.now + backoff, start)
    }

    /// Returns a completion that continues with `step` after a success, and abandons the round after a failure.
    private func orRetry<Value>(_ step: @escaping (Value) -> Void)
        -> BackupLocation.Completion<Value>
    {
        { [self] result in
            switch result {
            case .success(let value): if !isStopped { step(value) }
            case .failure(let error): retry(after: error)
            }
        }
    }

    // MARK: Copy passes

    private func beginPass(number: Int) {
        let startTime = loop.wallTime
        source.topology(
            then: orRetry { [self] found in
                guard found.clusterID == session.head.clusterID else {
                    return stop(with: otherCluster(found.clusterID))
                }
                topology = found
                follow(found) { [self] failure in
                    refreshSettings { [self] in
                        copy(pass: number, startTime: startTime, failure: failure ?? $0)
                    }
                }
            })
    }

    private func otherCluster(_ id: String) -> BackupError {
        BackupError(
            "\(context.location.url) holds the backup of cluster \(session.head.clusterID), but the "
                + "brokers belong to cluster \(id). Use a separate location for each cluster.")
    }

    /// Passes a changed topic list to the session if all brokers report the same list. If the brokers disagree, the
    /// session keeps copying the logs that it already knows.
    private func follow(_ found: ClusterTopology, then: @escaping (BackupError?) -> Void) {
        guard !session.matches(found) else { return then(nil) }
        source.confirm(found) { [self] result in
            if result.error == nil {
                session.adopt(found, now: loop.wallTime)
                settingsTime = nil
            }
            then(result.error)
        }
    }

    private func refreshSettings(then: @escaping (BackupError?) -> Void) {
        let now = loop.now
        if let settingsTime, now - settingsTime < context.configuration.settingsMaxAge {
            return then(nil)
        }
        source.settings(of: session.partitions.filter { $0.partition == 0 }.map(\.topic)) {
            [self] result in
            if let settings = result.value { (session.settings, settingsTime) = (settings, now) }
            then(result.error)
        }
    }

    /// Runs a copy pass over the logs that can be read. The search for a restore point follows only if all logs can be
    /// read and `failure` is nil.
    private func copy(pass: Int, startTime: Timestamp, failure: BackupError?) {
        let start = loop.now
        var (led, failure): ([TopicPartition], BackupError?) = ([], failure)
        for partition in session.partitions {
            if let leader = topology.partitions[partition], session.accepts(leader, of: partition) {
                led.append(partition)
            } else {
                failure = failure ?? BackupError("\(partition) has no leader.")
            }
        }
        source.offsets(.earliest, of: led, in: topology) { [self] starts in
            session.receive(logStarts: starts.values, now: loop.wallTime)
            source.offsets(.latest, of: led, in: topology) { [self] ends in
                let readable = led.filter { starts.values[$0] != nil }
                fetch(readable, upTo: ends.values) { [self] fetchFailure in
                    if let error = failure ?? starts.failure ?? ends.failure ?? fetchFailure {
                        return retry(after: error)
                    }
                    session.completePass(startedAt: startTime)
                    let isShort = loop.now - start < Self.shortPass
                    isShort || pass == Self.passesMax ? beginAttempt() : beginPass(number: pass + 1)
                }
            }
        }
    }

    /// Fetches each partition up to its target. A partition that fails is skipped, and `then` receives the failure.
    private func fetch(
        _ partitions: [TopicPartition], upTo targets: [TopicPartition: Offset],
        failure: BackupError? = nil, emptyCount: Int = 0, then: @escaping (BackupError?) -> Void
    ) {
        for notice in session.takeNotices() { context.onEvent(.notice(notice)) }
        session.receive(connectionCount: source.admin.connectionCount)
        let (fetches, waiting) = nextFetches(of: partitions, upTo: targets)
        guard let first = fetches.first else { return then(failure) }
        guard emptyCount < Self.emptyFetchesMax else {
            let place = "\(first.partition) at offset \(first.offset.rawValue)"
            return then(failure ?? BackupError("The leader returns no records for \(place)."))
        }
        let rate = context.configuration.bytesPerSecond
        let bytesMax = min(Self.fetchBytesMax, Int(rate ?? .max))
        schedule(at: context.nextFetchTime) { [self] in
            source.fetch(fetches, in: topology, bytesMax: bytesMax, waitsForRecords: emptyCount > 0)
            { [self] results in
                var results = results
                let pendingBytes = session.pendingBytes
                let (continued, size) = receive(&results, of: fetches)
                if session.pendingBytes > pendingBytes { retainedBytes += size }
                let remaining: [TopicPartition] = continued + waiting
                let hasProgress = size > 0 || remaining.count < partitions.count
                if size > 0 { context.progressTime = loop.now }
                let delay = rate.map { Duration.seconds(1) * size / $0 } ?? .zero
                context.nextFetchTime = max(context.nextFetchTime, loop.now) + delay
                let failure = failure ?? results.failure
                uploadIfFull { [self] in
                    fetch(
                        remaining, upTo: targets, failure: failure,
                        emptyCount: hasProgress ? 0 : emptyCount + 1, then: then)
                }
            }
        }
    }

    /// Returns the next set of fetches, and the remaining partitions that did not fit into the set.
    private func nextFetches(
        of partitions: [TopicPartition], upTo targets: [TopicPartition: Offset]
    ) -> (fetches: [BackupSession.Fetch], waiting: ArraySlice<TopicPartition>) {
        var fetches: [BackupSession.Fetch] = []
        var waiting = partitions[...]
        while fetches.count < Self.fetchPartitionsMax, let partition = waiting.popFirst() {
            let epoch = topology.partitions[partition]?.leaderEpoch ?? LeaderEpoch.none
            if let target = targets[partition],
                let request = session.fetch(of: partition, upTo: target, leaderEpoch: epoch)
            {
                fetches.append(request)
            }
        }
        return (fetches, waiting)
    }

    /// Passes fetch results to the session. Returns the partitions that may be fetched again, and the bytes received.
    private func receive(
        _ results: inout SourceCluster.PartitionResults<BackupSession.FetchResult>,
        of fetches: [BackupSession.Fetch]
    ) -> (remaining: [TopicPartition], size: Int) {
        var (remaining, size): ([TopicPartition], Int) = ([], 0)
        if session.receive(connectionCount: source.admin.connectionCount) { results.values = [:] }
        for request in fetches {
            let partition = request.partition
            guard let result = results.values[partition] else {
                // A broker that throttles this client omits partitions from its response without an error. Fetch these
                // partitions again.
                if results.failure == nil { remaining.append(partition) }
                continue
            }
            do throws(BackupError) {
                guard try session.receive(result, of: request, now: loop.wallTime) else {
                    throw BackupError("\(partition) has changed while it was being copied.")
                }
                if case .records(let records) = result { size += records.count }
                remaining.append(partition)
            } catch {
                results.failure = results.failure ?? error
            }
        }
        return (remaining, size)
    }

    // MARK: Attempts

    private func beginAttempt() {
        let begin = { [self] (offsets: [GroupPartition: GroupOffset]) in
            fetchedOffsets = offsets
            session.beginAttempt()
            sweep(number: 1)
        }
        guard !session.readsOffsetsTopic else { return begin([:]) }
        source.groupOffsets(in: topology, then: orRetry(begin))
    }

    private func sweep(number: Int) {
        source.offsets(.latest, of: session.partitions, in: topology) { [self] ends in
            if let error = ends.failure { return retry(after: error) }
            session.receive(sweep: ends.values)
            guard number % Self.sweepsPerSearch == 0 else { return listProducers(after: number) }
            let time = loop.wallTime
            fetch(session.partitions, upTo: ends.values) { [self] failure in
                if let failure { return retry(after: failure) }
                search(afterSweep: number, at: time)
            }
        }
    }

    private func listProducers(after number: Int) {
        source.settledProducers(in: topology) { [self] in
            session.receive(settled: $0)
            sweep(number: number + 1)
        }
    }

    private func search(afterSweep number: Int, at time: Timestamp) {
        switch session.search(in: topology) {
        case .found(let candidate):
            source.confirm(topology, then: orRetry { [self] in commit(candidate, at: time) })
        case .undecided where number < Self.sweepsMax:
            schedule(at: loop.now + Self.undecidedPause) { [self] in listProducers(after: number) }
        case .undecided(let partition, let producer):
            retry(
                after: BackupError(
                    "The transaction of producer \(producer.rawValue) in \(partition) cannot be placed "
                        + "before or after a restore point. If this persists, grant the backup the "
                        + "Describe permission on all transactional IDs, and run `martlet transactions "
                        + "find-hanging`."))
        case .invalid:
            let cause = "A log was compacted or truncated, or the backup reconnected to a broker"
            retry(after: BackupError("\(cause), while a restore point was being taken."))
        }
    }

    private func commit(_ candidate: BackupSession.Candidate, at time: Timestamp) {
        whenUploadEnds { [self] in
            if session.head.pointCount == 0 { session.previousPoint = context.newestPoint }
            session.commit(
                candidate, fetchedOffsets: fetchedOffsets, time: time,
                interval: context.configuration.interval)
            session.endAttempt()
            upload()
            whenUploadEnds { [self] in
                failureCount = 0
                schedule(at: roundStart + context.configuration.interval, start)
            }
        }
    }

    // MARK: Uploads

    private func whenUploadEnds(_ step: @escaping () -> Void) {
        guard !isStopped else { return }
        if isUploading { afterUpload = step } else { step() }
    }

    private func uploadIfFull(then: @escaping () -> Void) {
        guard retainedBytes >= context.configuration.objectBytes else { return then() }
        whenUploadEnds { [self] in
            upload()
            then()
        }
    }

    private func upload() {
        let (manifest, chunks) = session.takeObject()
        retainedBytes = 0
        let pieces: [SharedBytes]
        do {
            let salt = UUID(high: context.entropy.next(), low: context.entropy.next())
            pieces = try context.location.codec.encode(manifest, chunks: chunks, salt: salt)
        } catch {
            return stop(with: error)
        }
        isUploading = true
        let size = pieces.reduce(0) { $0 + $1.count }
        let point = BackupEvent.restorePoint(
            manifest.newestPointTime, partitionCount: session.state.logs.count,
            omissions: session.state.omissions)
        context.location.create(manifest.name, pieces: pieces) { [self] in
            !isStopped && context.shouldRetry(after: $0)
        } then: { [self] result in
            if let error = result.error { return stop(with: error) }
            context.progressTime = loop.now
            context.onEvent(.stored(manifest.name, size: size))
            if manifest.hasPoint, !isStopped {
                context.newestPoint = session.previousPoint
                context.onEvent(point)
                onResult(.success(manifest))
            }
            let step = afterUpload
            (isUploading, afterUpload) = (false, nil)
            if !isStopped { step?() }
        }
    }
}

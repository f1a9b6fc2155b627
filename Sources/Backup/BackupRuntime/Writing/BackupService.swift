package import BackupCore
package import ClientRuntime
internal import Model
internal import Ports

/// The service that runs a backup and deletes expired backup data (docs/design/backup.md).
///
/// Once the current chain covers the whole retention period, the service deletes the older chains and starts a new
/// chain. Until the new chain has its first restore point, the service writes to both chains. This overlap avoids a
/// period without restore points.
///
/// The service also starts a new chain if an object of the current chain is damaged.
package final class BackupService {
    /// The maximum delay before the service replaces a damaged backup with a new full backup.
    ///
    /// The delay grows exponentially with each replacement. Without the delay, a faulty object store could make the
    /// service copy the whole cluster again and again.
    private static let chainReplacementDelayMax = Duration.hours(1)

    private let context: ChainWriter.Context
    private var writers: [Int64: ChainWriter] = [:] {
        didSet { context.writerCount = writers.count }
    }
    private var auditors: [Int64: ChainAuditor] = [:]
    /// The number of the newest backup chain, even if that chain has only just been started.
    private var newestChain: Int64 = 0
    private var chainReplacementCount = 0
    private var nextChainReplacementTime = Instant.zero
    private var onEnd: BackupLocation.Completion<Void>?
    private var isDeleting = false

    /// Creates the service. All methods must be called on the event loop of `runtime`, which must also be the event
    /// loop of `location`.
    package init(
        _ configuration: BackupConfiguration, topics: TopicSelection, client: ClientConfiguration,
        runtime: ClientRuntime, location: BackupLocation, onEvent: @escaping (BackupEvent) -> Void
    ) {
        context = ChainWriter.Context(
            configuration,
            source: SourceCluster(
                client, runtime: runtime, selection: topics,
                failureTimeout: configuration.failureTimeout),
            location: location,
            entropy: runtime.entropy, onEvent: onEvent)
    }

    private var location: BackupLocation { context.location }

    /// Runs the backup until `stop()` is called or a permanent error occurs. A one-time backup also ends when it has
    /// stored its restore point.
    package func run(then: @escaping BackupLocation.Completion<Void>) {
        onEnd = then
        location.listChainsOfOneCluster { [self] result in
            guard case .success(let chains) = result else { return end(result.noValue()) }
            newestChain = chains.last?.number ?? 0
            context.chains = Set(chains.map(\.number))
            chains.isEmpty ? startFirstChain() : resume(chains[...], Resumption())
        }
    }

    /// Stops the backup immediately. The next run fetches the batches again that were not stored in an object.
    package func stop() { end(.success(())) }

    private func end(_ result: Result<Void, BackupError>) {
        guard let then = onEnd else { return }
        onEnd = nil
        for chain in writers.keys.sorted() { stopChain(chain) }
        context.onEvent = { _ in }
        context.source.admin.close()
        then(result)
    }

    private func startFirstChain() {
        context.source.topology { [self] result in
            switch result {
            case .success(let topology): startChain(after: 0, clusterID: topology.clusterID)
            case .failure(let error):
                guard onEnd != nil, context.shouldRetry(after: error) else {
                    return end(.failure(error))
                }
                location.loop.scheduleTimer(at: location.loop.now + .seconds(1), startFirstChain)
            }
        }
    }

    // MARK: Resuming

    /// The information that the service collects in order to resume an existing backup. The service examines the backup
    /// chains from the newest to the oldest.
    private struct Resumption {
        var sessions: [BackupSession] = []
        var clusterID: String?
        var damage: ObjectDamage?
    }

    /// Resumes an existing backup.
    ///
    /// The method resumes the newest chain. If that chain has no restore point yet, the method also resumes the
    /// preceding chain. It never resumes a damaged chain, or a chain that is older than a damaged chain.
    private func resume(_ chains: ArraySlice<ChainListing>, _ earlier: Resumption) {
        guard let chain = chains.last, context.newestPoint == nil else { return start(earlier) }
        var found = earlier
        location.newestIntactManifest(of: chain) { [self] head, error in
            let next = chain.name((head?.name.sequence ?? -1) + 1)
            if let error, error.kind != .damagedObject {
                return location.explain(error, at: next) { [self] in end(.failure($0)) }
            }
            found.clusterID = found.clusterID ?? head?.clusterID
            found.damage =
                found.damage ?? chain.missingObject.map { ObjectDamage($0, .missing($0)) }
                ?? error.map { ObjectDamage(next, $0) }
            guard let head else { return resume(chains.dropLast(), found) }
            loadSession(after: head, of: chain) { [self] loaded in
                switch loaded {
                case .success(let (session, damage)):
                    context.newestPoint = session.previousPoint
                    found.damage = found.damage ?? damage
                    if found.damage == nil { found.sessions.append(session) }
                case .failure(let error):
                    guard error.kind == .damagedObject else { return end(.failure(error)) }
                    found.damage = found.damage ?? ObjectDamage(head.name, error)
                    return resume(chains.dropLast(), found, afterLastPointOf: chain)
                }
                resume(chains.dropLast(), found)
            }
        }
    }

    /// Loads the newest intact restore point of a damaged backup `chain`. If `chain` has no intact restore point, the
    /// search continues in the older `chains`.
    ///
    /// The backup cannot resume a damaged chain, so it will start a new chain. The new chain copies the timeline from
    /// the loaded restore point, so that earlier data losses are still reported.
    private func resume(
        _ chains: ArraySlice<ChainListing>, _ found: Resumption,
        afterLastPointOf chain: ChainListing
    ) {
        location.newestLoadablePoint(of: chain, before: chain.lastSequence) { [self] result in
            guard case .success(let point) = result else { return end(result.noValue()) }
            context.newestPoint = point.map { WrittenPoint($0.manifest, $0.state) }
            resume(chains, found)
        }
    }

    private func loadSession(
        after head: ObjectManifest, of chain: ChainListing,
        then: @escaping BackupLocation.Completion<(BackupSession, ObjectDamage?)>
    ) {
        location.state(after: head, of: chain) { [self] loaded in
            guard case .success(let (state, damage)) = loaded else { return then(loaded.noValue()) }
            func finish(previousPoint: WrittenPoint?) {
                var session = BackupSession(after: head, state: state)
                session.previousPoint = previousPoint
                then(.success((session, damage)))
            }
            guard head.pointCount > 0 else { return finish(previousPoint: nil) }
            guard !head.hasPoint else { return finish(previousPoint: WrittenPoint(head, state)) }
            location.loadPoint(head.newestPointSequence, of: chain) { result in
                guard let point = result.value?.point else { return then(result.noValue()) }
                finish(previousPoint: WrittenPoint(point.manifest, point.state))
            }
        }
    }

    private func start(_ found: Resumption) {
        guard let damage = found.damage else { return found.sessions.forEach(start) }
        guard let clusterID = found.clusterID else {
            let advice =
                "No object in \(location.url) can be read, so the backup cannot check that the location "
                + "belongs to this cluster. Nothing was changed. Start a new backup in another location."
            return end(.failure(BackupError("\(damage.error) \(advice)")))
        }
        report(damage.error, at: damage.object) { [self] in
            found.sessions.forEach(start)
            if found.sessions.isEmpty { startChain(after: newestChain, clusterID: clusterID) }
        }
    }

    // MARK: Chains

    /// Starts a new backup chain with the number `chain + 1`. Does nothing if a chain with that number has already been
    /// started.
    private func startChain(after chain: Int64, clusterID: String) {
        guard chain == newestChain else { return }
        guard chain < ObjectName.chainMax else {
            let error = BackupError(
                "\(location.url) has an object of chain \(chain), so no number remains for a new chain. Remove that "
                    + "object if no backup has written it, or start a new backup in another location."
            )
            return end(.failure(error))
        }
        newestChain += 1
        context.chains.insert(newestChain)
        context.onEvent(.chainStarted(newestChain))
        let id = UUID.random { context.entropy.next() }
        start(BackupSession(chain: newestChain, chainID: id, clusterID: clusterID))
    }

    private func start(_ session: BackupSession) {
        guard onEnd != nil else { return }
        let (chain, clusterID) = (session.head.name.chain, session.head.clusterID)
        let writer = ChainWriter(session, context) { [self] result in
            guard case .success(let manifest) = result else { return end(result.noValue()) }
            pointWritten(manifest)
        }
        writers[chain] = writer
        writer.start()
        guard context.configuration.oneTimeBackupTimeout == nil else { return }
        auditors[chain] = ChainAuditor(
            session, in: location, interval: context.configuration.interval,
            lastStored: { writer.lastStoredSequence },
            onFinding: { [self] in receive($0, of: writer, clusterID: clusterID) })
        auditors[chain]?.start()
    }

    private func stopChain(_ chain: Int64) {
        writers.removeValue(forKey: chain)?.stop()
        auditors.removeValue(forKey: chain)?.stop()
    }

    // MARK: Damage

    private func receive(_ finding: ChainAuditor.Finding, of writer: ChainWriter, clusterID: String)
    {
        switch finding {
        case .verified(let manifest):
            writer.markVerified(upTo: manifest.name.sequence)
            guard manifest.pointCount > 0 else { return }
            context.onEvent(.verified(manifest.newestPointTime, chain: manifest.name.chain))
        case .failed(let error):
            context.onEvent(.retrying(BackupError("The backup cannot be verified. \(error)")))
        case .damaged(let name, let error):
            // An object of this backup chain is damaged, so start a new chain. The records in the old chain's other
            // objects can still be restored. Therefore, if the old chain has a restore point, keep writing to it until
            // the new chain has a restore point too.
            if !writer.hasPoint { stopChain(name.chain) }
            report(error, at: name) { [self] in
                let time = max(nextChainReplacementTime, location.loop.now)
                nextChainReplacementTime =
                    time
                    + Duration.seconds(1).doubled(
                        chainReplacementCount, upTo: Self.chainReplacementDelayMax)
                chainReplacementCount = min(chainReplacementCount + 1, 16)
                location.loop.scheduleTimer(at: time) { [self] in
                    startChain(after: name.chain, clusterID: clusterID)
                }
            }
        }
    }

    private func report(_ error: BackupError, at name: ObjectName, then: @escaping () -> Void) {
        location.nearestPoint(before: name) { [self] result in
            if let failure = result.error { context.onEvent(.retrying(failure)) }
            context.onEvent(.damaged(error, chain: name.chain, intactPoint: result.value ?? .none))
            then()
        }
    }

    // MARK: Retention

    private func pointWritten(_ manifest: ObjectManifest) {
        let chain = manifest.name.chain
        for older in writers.keys.sorted() where older < chain { stopChain(older) }
        guard chain == newestChain, !isDeleting else { return }
        guard let retention = context.configuration.retention,
            manifest.newestPointTime - manifest.firstPointTime >= retention
        else {
            if context.configuration.oneTimeBackupTimeout != nil { stop() }
            return
        }
        isDeleting = true
        findExpiredChains(before: manifest.name) { [self] result in
            if let error = result.error {
                let consequence =
                    "Older chains are kept, because chain \(chain) cannot be verified."
                context.onEvent(.retrying(BackupError("\(consequence) \(error)")))
            }
            delete((result.value ?? [])[...]) { [self] in
                isDeleting = false
                startChain(after: chain, clusterID: manifest.clusterID)
            }
        }
    }

    /// Finds the older backup chains that can be deleted. Two rules prevent data loss:
    ///
    /// - If records have become unreadable in the cluster, an older chain may hold their only copy. That chain is kept.
    /// - If the current chain is damaged, the older chains may have the only usable restore points. This method
    ///   therefore verifies the current chain, and fails if it finds damage.
    ///
    /// - Parameter point: The last object of the current chain that this method must verify.
    private func findExpiredChains(
        before point: ObjectName, then: @escaping BackupLocation.Completion<[ChainListing]>
    ) {
        let needed = context.newestPoint?.neededChains ?? []
        location.listChainsOfOneCluster { [self] result in
            guard let chains = result.value else { return then(result) }
            let older = chains.filter { $0.number < point.chain && !needed.contains($0.number) }
            guard !older.isEmpty else { return then(.success([])) }
            let current = chains.first { $0.number == point.chain }
            guard let current, current.sizes[point.sequence] != nil else {
                return then(.failure(.missing(current?.missingObject ?? point)))
            }
            location.verify(current, before: point.sequence + 1, onProgress: { _ in }) {
                then($0.flatMap { $0.damages.first.map { .failure($0.error) } ?? .success(older) })
            }
        }
    }

    /// Deletes backup chains. If a deletion fails, for example because of an object lock, the deletion is retried when
    /// the next chain starts.
    private func delete(_ chains: ArraySlice<ChainListing>, then: @escaping () -> Void) {
        guard let chain = chains.first, onEnd != nil else { return then() }
        location.delete(chain) { [self] result in
            let failure = result.error.map {
                BackupError(
                    "Chain \(chain.number) has expired, but cannot be deleted. That is expected while the "
                        + "bucket locks its objects. \($0)")
            }
            if failure == nil { context.chains.remove(chain.number) }
            context.onEvent(failure.map { .retrying($0) } ?? .chainDeleted(chain.number))
            delete(chains.dropFirst(), then: then)
        }
    }
}

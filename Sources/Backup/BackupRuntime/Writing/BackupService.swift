package import BackupCore
package import ClientRuntime
internal import Model
internal import Ports

/// A running backup. The service continues the newest backup chain in a location, and applies the retention period
/// (docs/design/backup.md).
///
/// When the first restore point of the current chain is as old as the retention period, the older chains are deleted
/// and a new chain starts. The current chain continues until the new chain has its first restore point, so there is no
/// period without restore points. A new chain also starts if an object of the current chain is damaged.
package final class BackupService {
    /// The upper limit of the exponential backoff with which the service replaces damaged backup chains. Each new chain
    /// copies the whole cluster. Without the backoff, an object store that damages every chain would cause a constant
    /// load on the cluster.
    private static let chainReplacementDelayMax = Duration.hours(1)

    private let context: ChainWriter.Context
    private var writers: [Int64: ChainWriter] = [:] {
        didSet { context.writerCount = writers.count }
    }
    private var auditors: [Int64: ChainAuditor] = [:]
    /// The highest backup chain number that exists or has been started.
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

    /// Resumes writing the last backup chain in `chains`. A chain is a full backup and the increments that follow it.
    /// If the last chain has no restore point yet, this method also resumes the preceding chain.
    ///
    /// If a chain is damaged, the method does not resume that chain or any older chain.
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

    /// Handles a backup chain (a full backup and its increments) that is too damaged to be resumed. The backup will
    /// start a new chain instead.
    ///
    /// This method loads the newest intact restore point of the damaged `chain`. The new chain inherits that restore
    /// point's event history (`BackupTimeline`), so that earlier data losses are still reported. If `chain` has no
    /// intact restore point, the method looks for a restore point in the older `chains`.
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

    /// Starts the backup chain that follows `chain`, unless that chain has been started already.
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
            // A new backup chain will replace the damaged chain. If the damaged chain has restore points, keep writing
            // to it until the new chain has a restore point too. The damaged chain can still restore all records
            // outside the damaged object.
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

    /// Finds the older backup chains that can be deleted. A chain is one full backup and its incremental backups. The
    /// result omits a chain that has the only backup of records that the cluster currently cannot serve.
    ///
    /// If the current chain is damaged, the older chains may have the only usable restore points. So this method first
    /// verifies the current chain, and fails if it finds damage.
    ///
    /// - Parameter point: The last object of the current chain that this method verifies.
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

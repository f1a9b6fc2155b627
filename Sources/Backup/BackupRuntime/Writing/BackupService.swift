package import BackupCore
package import ClientRuntime
internal import Model
internal import Ports

/// A running backup. The service continues the newest chain in a location, and applies the retention period (decision
/// 0269).
///
/// When the first restore point of the current chain is as old as the retention period, the older chains are deleted
/// and a new chain starts. The current chain continues until the new chain has its first restore point, so there is no
/// period without restore points.
package final class BackupService {
    private let context: ChainWriter.Context
    private var writers: [Int64: ChainWriter] = [:]
    private var onEnd: BackupLocation.Completion<Void>?
    private var isDeleting = false

    /// All methods must be called on the loop of `runtime`, which must also be the loop of `location`.
    package init(
        _ configuration: BackupConfiguration, topics: TopicSelection, client: ClientConfiguration,
        runtime: ClientRuntime, location: BackupLocation, onEvent: @escaping (BackupEvent) -> Void
    ) {
        context = ChainWriter.Context(
            configuration, source: SourceCluster(client, runtime: runtime, selection: topics),
            location: location,
            entropy: runtime.entropy, onEvent: onEvent)
    }

    private var location: BackupLocation { context.location }

    /// Runs the backup until `stop()` is called or a permanent error occurs. A one-time backup also ends when it has
    /// stored its restore point.
    package func run(then: @escaping BackupLocation.Completion<Void>) {
        onEnd = then
        location.listChains { [self] result in
            guard case .success(let chains) = result else { return end(result.noValue()) }
            chains.isEmpty ? startFirstChain() : resume(chains[...], sessions: [])
        }
    }

    /// Stops the backup immediately. The next run fetches the batches again that were not stored in an object.
    package func stop() { end(.success(())) }

    private func end(_ result: Result<Void, BackupError>) {
        guard let then = onEnd else { return }
        onEnd = nil
        for writer in writers.values { writer.stop() }
        writers = [:]
        context.onEvent = { _ in }
        context.source.admin.close()
        then(result)
    }

    private func startFirstChain() {
        context.source.topology { [self] result in
            switch result {
            case .success(let topology): startChain(1, clusterID: topology.clusterID)
            case .failure(let error):
                guard onEnd != nil, context.shouldRetry(after: error) else {
                    return end(.failure(error))
                }
                location.loop.scheduleTimer(at: location.loop.now + .seconds(1), startFirstChain)
            }
        }
    }

    /// Continues the last chain in `chains`. If that chain has no restore point yet, this method also continues the
    /// preceding chain.
    private func resume(_ chains: ArraySlice<ChainListing>, sessions: [BackupSession]) {
        guard let chain = chains.last, sessions.last?.head.pointCount ?? 0 == 0 else {
            return sessions.forEach(start)
        }
        if let missing = chain.missingObject { return end(damaged: .missing(missing)) }
        location.head(of: chain) { [self] head in
            guard case .success(let manifest) = head else { return end(damaged: head.error) }
            loadSession(after: manifest, of: chain) { [self] loaded in
                guard case .success(let session) = loaded else { return end(damaged: loaded.error) }
                context.newestPoint = session.previousPoint
                resume(chains.dropLast(), sessions: sessions + [session])
            }
        }
    }

    private func loadSession(
        after head: ObjectManifest, of chain: ChainListing,
        then: @escaping BackupLocation.Completion<BackupSession>
    ) {
        location.state(after: head, of: chain) { [self] loaded in
            guard case .success(let state) = loaded else { return then(loaded.noValue()) }
            func finish(previousPoint: WrittenPoint?) {
                var session = BackupSession(after: head, state: state)
                session.previousPoint = previousPoint
                then(.success(session))
            }
            guard head.pointCount > 0 else { return finish(previousPoint: nil) }
            guard !head.hasPoint else { return finish(previousPoint: WrittenPoint(head, state)) }
            location.loadPoint(head.newestPointSequence, of: chain) { result in
                guard let point = result.value?.point else { return then(result.noValue()) }
                finish(previousPoint: WrittenPoint(point.manifest, point.state))
            }
        }
    }

    private func end(damaged error: BackupError?) {
        guard let error else { return }
        let advice = "The backup cannot be continued. Start a new backup in another location."
        end(.failure(error.kind == .damagedObject ? BackupError("\(error) \(advice)") : error))
    }

    private func startChain(_ number: Int64, clusterID: String) {
        context.onEvent(.chainStarted(number))
        let id = UUID.random { context.entropy.next() }
        start(BackupSession(chain: number, chainID: id, clusterID: clusterID))
    }

    private func start(_ session: BackupSession) {
        guard onEnd != nil else { return }
        let writer = ChainWriter(session, context) { [self] result in
            guard case .success(let manifest) = result else { return end(result.noValue()) }
            pointWritten(manifest)
        }
        writers[session.head.name.chain] = writer
        writer.start()
    }

    private func pointWritten(_ manifest: ObjectManifest) {
        let chain = manifest.name.chain
        for older in writers.keys where older < chain { writers.removeValue(forKey: older)?.stop() }
        guard writers.count == 1, !isDeleting else { return }
        guard let retention = context.configuration.retention,
            manifest.newestPointTime - manifest.firstPointTime >= retention
        else {
            if context.configuration.onceTimeout != nil { stop() }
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
                startChain(chain + 1, clusterID: manifest.clusterID)
            }
        }
    }

    /// Returns the chains that precede the chain of `point`. Fails unless all objects up to `point` are intact, because
    /// the older chains may otherwise have the last points that can be restored.
    private func findExpiredChains(
        before point: ObjectName, then: @escaping BackupLocation.Completion<[ChainListing]>
    ) {
        location.listChains { [self] result in
            guard let chains = result.value else { return then(result) }
            let older = chains.filter { $0.number < point.chain }
            guard !older.isEmpty else { return then(.success([])) }
            let current = chains.first { $0.number == point.chain }
            guard let current, point.sequence < current.sizes.count else {
                return then(.failure(.missing(current?.missingObject ?? point)))
            }
            location.verify(current, before: point.sequence + 1, onProgress: { _ in }) {
                then($0.map { _ in older })
            }
        }
    }

    /// Deletes chains. If a deletion fails, for example because of an object lock, the deletion is retried when the
    /// next chain starts.
    private func delete(_ chains: ArraySlice<ChainListing>, then: @escaping () -> Void) {
        guard let chain = chains.first, onEnd != nil else { return then() }
        location.delete(chain, from: chain.lastSequence) { [self] result in
            let failure = result.error.map {
                BackupError(
                    "Chain \(chain.number) has expired, but cannot be deleted. That is expected while the "
                        + "bucket locks its objects. \($0)")
            }
            context.onEvent(failure.map { .retrying($0) } ?? .chainDeleted(chain.number))
            delete(chains.dropFirst(), then: then)
        }
    }
}

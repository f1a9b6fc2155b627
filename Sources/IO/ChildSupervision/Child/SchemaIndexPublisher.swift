internal import Model
internal import Ports

/// The child's side of the broker's schema index. After the first refresh, it sends every change of the registered
/// schemas to the node. It is confined to one event loop.
final class SchemaIndexPublisher {
    private static let pollInterval = Duration.milliseconds(50)
    private static let retryBackoff = Duration.seconds(1)

    private let services: any HostedServices
    private let loop: any EventLoop
    private let send: (SchemaIndexUpdate) -> Void
    /// The entries that the node has, and the revision that they belong to. It is nil until a refresh has succeeded,
    /// because the node's index from an earlier child process is better than a partly loaded index.
    private var published: (entries: Set<SchemaIndexEntry>, revision: Int)?
    private var isRetryScheduled = false

    init(
        _ services: any HostedServices, on loop: any EventLoop,
        send: @escaping (SchemaIndexUpdate) -> Void
    ) {
        (self.services, self.loop, self.send) = (services, loop, send)
    }

    /// Loads the latest schemas and sends the changes. It then calls `completion` with nil or the cause of a failure.
    func refresh(completion: @escaping (_ failure: String?) -> Void) {
        let finish = LoopBound<(String?) -> Void>(
            { [self] failure in
                if failure != nil {
                    retryFirstRefresh()
                } else if published == nil {
                    publishPeriodically()
                } else {
                    publish()
                }
                completion(failure)
            }, on: loop)
        services.refreshSchemas { failure in finish.post { $0(failure) } }
    }

    /// Until a refresh succeeds, the node's index misses deletions, and no Produce request may trigger another refresh.
    private func retryFirstRefresh() {
        guard published == nil, !isRetryScheduled else { return }
        isRetryScheduled = true
        loop.scheduleTimer(at: loop.now + Self.retryBackoff) { [self] in
            isRetryScheduled = false
            if published == nil { refresh { _ in } }
        }
    }

    private func publishPeriodically() {
        let began = loop.clock
        publish()
        // Comparing a large index takes time, which must stay a small share of the loop's time.
        let delay = max(Self.pollInterval, (loop.clock - began) * 10)
        loop.scheduleTimer(at: loop.clock + delay) { self.publishPeriodically() }
    }

    private func publish() {
        let revision = services.schemaRevision
        guard revision != published?.revision else { return }
        let entries = services.schemaIndexEntries()
        send(SchemaIndexUpdate(from: published?.entries, to: entries))
        published = (entries, revision)
    }
}

internal import ClusterMembership
package import Controller
internal import Coordinators
package import LogManager
package import Metadata
internal import Mirroring
package import Model
internal import Ports
internal import ReplicaRecovery
internal import Replicas
package import Replication
internal import RequestPipeline
package import ServerCore

/// Passes the updates of the control plane to the shard's components, in the order in which they must apply them.
extension Shard: MetadataListener {
    package func apply(_ next: MetadataImage, _ delta: MetadataDelta) {
        // Nothing may be written after the clean shutdown marker.
        guard !context.isClosed else { return }
        let usedDeadLetterQueues = context.servesDeadLetterQueues
        let previous = context.image
        context.image = next
        let placement = replicaManager.placement
        if delta.changedQuotas || placement.mustReconcile {
            context.hasRequestQuotas = next.hasQuota(.requestPercentage)
        }
        if delta.changedQuotas { context.node.health.quotasChanged() }
        if !delta.brokers.isEmpty || placement.mustReconcile {
            replicaManager.brokerRegistrationsChanged()
        }
        guard placement.resolveDuplicateLogs() else { return }
        if context.index == 0,
            placement.mustReconcile
                || delta.configs.elements.contains(where: { $0.kind == .clientMetrics })
        {
            context.node.clientTelemetry.reloadSubscriptions(from: next)
        }
        if context.servesDeadLetterQueues != usedDeadLetterQueues { shares.settingsChanged() }
        mirrorManager.metadataChanged(delta, isReload: placement.mustReconcile)
        recoveryManager.deletedLogs.metadataChanged(isReload: placement.mustReconcile)
        if placement.mustReconcile {
            brokerSettingsChanged()
            placement.reconcile()
        } else {
            applyBrokerConfigs(delta, since: previous)
        }
        delta.deletedTopics.forEach { _, topic in
            replicaManager.topicSettings.invalidate(topic.name)
            context.metrics.topicDeleted(topic.name)
            placement.remove(topic)
        }
        // Apply topic configs before partition changes, so that a smaller ISR is not checked against a stale
        // `min.insync.replicas`.
        for resource in delta.configs.elements where resource.kind == .topic {
            replicaManager.topicSettingsChanged(resource.name)
        }
        for resource in delta.configs.elements where resource.kind == .group {
            shares.settingsChanged(of: resource.name)
        }
        delta.forEachPartition(in: next) { change in
            guard context.node.shardIndex(of: change.key) == context.index else { return }
            placement.apply(change)
        }
        replicaManager.useNewSettings()
        for id in delta.brokers.elements {
            fetcherManager.brokerChanged(id)
            replicaManager.brokerChanged(id)
            coordinatorManager.brokerChanged(id)
            shares.brokerChanged(id)
        }
        coordinatorManager.metadataChanged(next, delta)
        replicaManager.remoteLogs?.metadataChanged(delta)
        topicWaiter.checkTopicWaits()
        placement.isFirstImage = false
    }

    private func applyBrokerConfigs(_ delta: MetadataDelta, since previous: MetadataImage) {
        let defaults = ConfigResource(.broker, "")
        if delta.configs.contains(ConfigResource(.broker, "\(context.nodeID.rawValue)")) {
            return brokerSettingsChanged()
        }
        guard delta.configs.contains(defaults) else { return }
        let (old, new) = (previous.dictionary(of: defaults), context.image.dictionary(of: defaults))
        let changed = Set(old.keys).union(new.keys).filter { old[$0] != new[$0] }
        // The balancer stores its progress twice a second. That must not rebuild the settings of every topic.
        if !changed.isEmpty, changed.allSatisfy({ $0.hasPrefix("balancer.") }) {
            reloadBrokerSettings()
        } else {
            brokerSettingsChanged()
        }
    }

    private func reloadBrokerSettings() {
        context.reloadBrokerSettings()
        describedConfigs = DescribedConfigs()
    }

    private func brokerSettingsChanged() {
        reloadBrokerSettings()
        replicaManager.topicSettings.invalidateAll()
        coordinatorManager.groupSettingsChanged()
        shares.settingsChanged()
        coordinatorManager.transactions.settingsChanged()
        replicaManager.reloadTopicSettings()
    }

    package func replaceImage(with image: MetadataImage) { context.image = image }

    package func beginHandover(_ done: @escaping () -> Void) {
        guard let cleaner = recoveryManager.cleaner else { return appender.beginHandover(done) }
        cleaner.removeObsoleteBatches(since: context.loop.now) { [appender] in
            appender.beginHandover(done)
        }
    }

    package func snapshotLoaded() { replicaManager.placement.mustReconcile = true }

    package func advanceRestores(appliedByAll: Offset) -> (MetadataImage, RestoreProgress) {
        (context.image, recoveryManager.deletedLogs.advance(appliedByAll: appliedByAll))
    }

    package func logEnd(for request: LogEndRequest) -> ReplicaLogEnd? {
        replicaManager.partitions[request.key]?.logEnd(for: request)
    }

    package func updateAuthorizer(_ authorizer: Authorizer) {
        context.authorizer = authorizer
        coordinatorManager.updateAuthorizer()
    }

    package func credentialsChanged(_ credentials: ScramCredentials) {
        connectionManager.credentials = credentials
    }

    package func brokerRegistered(at epoch: BrokerEpoch) {
        context.brokerEpoch = epoch
        fetcherManager.brokerRegistered()
    }

    package func handleAlterPartitionOutcome(
        _ proposal: ISRProposal, _ outcome: AlterPartitionOutcome
    ) {
        replicaManager.handleAlterPartitionOutcome(proposal, outcome)
    }

    package func isolationChanged(to status: LeaderIsolationDetector.Status) {
        replicaManager.isolationChanged(to: status)
    }

    package func refreshClients(
        of topics: Set<TopicID>, movedFrom leader: BrokerID, at time: Instant
    ) {
        connectionManager.clientRefresher.refreshClients(of: topics, movedFrom: leader, at: time)
    }
}

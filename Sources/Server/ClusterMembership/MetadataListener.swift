package import Controller
package import LogManager
package import Metadata
package import Model
package import Replication
package import ServerCore

/// Receives what the control plane publishes to one shard. All methods are called on that shard's loop.
package protocol MetadataListener: AnyObject, SendableMetatype {
    /// Applies a new metadata image. `delta` describes the changes since the previous image.
    func apply(_ next: MetadataImage, _ delta: MetadataDelta)
    /// Replaces the image of a shard that hosts no partitions.
    func replaceImage(with image: MetadataImage)
    /// Notifies the shard that the next metadata image is a full reload from a snapshot.
    func snapshotLoaded()
    /// Advances the restores of undeleted topics. Returns the shard's metadata image and the progress of its restores.
    ///
    /// - Parameter appliedByAll: The metadata offset that all shards have applied.
    func advanceRestores(appliedByAll: Offset) -> (MetadataImage, RestoreProgress)
    /// Installs a new authorizer.
    func updateAuthorizer(_ authorizer: Authorizer)
    /// Installs new SCRAM credentials.
    func credentialsChanged(_ credentials: ScramCredentials)
    /// Reports the epoch of this broker's new registration.
    func brokerRegistered(at epoch: BrokerEpoch)
    /// Returns the end of a replica's log, or nil if the shard has no usable log or has not applied the requested
    /// leader epoch yet.
    func logEnd(for request: LogEndRequest) -> ReplicaLogEnd?
    /// Delivers the controller's response to an ISR change.
    func handleAlterPartitionOutcome(_ proposal: ISRProposal, _ verdict: AlterPartitionOutcome)
    /// Notifies the shard of the followers that have stopped fetching while this broker's leadership lease is expired.
    func isolationChanged(to status: LeaderIsolationDetector.Status)
    /// Reports that the leadership of `topics` has moved away from an unresponsive broker.
    func refreshClients(of topics: Set<TopicID>, movedFrom leader: BrokerID, at time: Instant)
    /// Before a controlled shutdown, lets the followers catch up in all partitions that this shard leads. Calls `done`
    /// when the followers have caught up, or after a short timeout.
    func beginHandover(_ done: @escaping () -> Void)

    /// The last known active controller.
    var controllerID: BrokerID? { get set }
    /// The API versions of the active controller.
    var controllerVersions: PeerAPIVersions? { get set }
    /// The last known `kraft.version`.
    var kraftVersion: Int16 { get set }
}

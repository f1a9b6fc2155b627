internal import Bytes
internal import LogManager
package import Model
internal import WireMessages

extension BrokerLifecycleManager {
    /// The broker's progress in applying the cluster metadata, which BrokerHeartbeat requests report to the controller.
    struct MetadataProgress: Sendable {
        /// The metadata offset that all shards have applied. Heartbeats report this offset and not the higher fetched
        /// offset. Otherwise a fenced broker could be unfenced while it still acts as the leader of partitions that it
        /// has lost.
        var appliedOffset = Offset.none
        /// The cordoned log directories, or nil if `metadata.version` does not support them (KIP-1066).
        var cordonedDirectories: [DirectoryID]?
        /// True if all of the broker's shards have applied metadata that shows this broker as unfenced.
        var isUnfencedOnAllShards = false
    }

    /// The contents of this broker's BrokerRegistration request.
    package struct Registration {
        package let brokerID: BrokerID
        package let clusterID: String
        package var incarnationID: UUID
        package var endpoints: [Endpoint]
        package let features: [(name: String, levels: ClosedRange<Int16>)]
        package let rack: Identifier?
        /// The IDs of the broker's log directories. A failed directory is included too if its ID is known. The broker
        /// reports directory failures separately, in its heartbeats.
        package let directories: [DirectoryID]
        /// The broker epoch under which the directories were last used, or `.none` if they may have lost data.
        var previousEpoch = BrokerEpoch.none
        /// How the previous process of this broker shut down, and where that process ran.
        var previousRun: PreviousBrokerRun?

        package init(
            brokerID: BrokerID, clusterID: String, incarnationID: UUID, endpoints: [Endpoint],
            features: [(name: String, levels: ClosedRange<Int16>)], rack: Identifier?,
            directories: [DirectoryID]
        ) {
            self.brokerID = brokerID
            self.clusterID = clusterID
            self.incarnationID = incarnationID
            self.endpoints = endpoints
            self.features = features
            self.rack = rack
            self.directories = directories
        }

        /// Returns the BrokerRegistration request, without the extension field.
        func makeRequest() -> BrokerRegistrationRequest {
            var request = BrokerRegistrationRequest(
                brokerID: brokerID.rawValue, clusterID: clusterID,
                incarnationID: incarnationID,
                listeners: endpoints.map {
                    BrokerRegistrationRequest.Listener(
                        name: $0.listener, host: $0.host, port: $0.port,
                        securityProtocol: $0.securityProtocol.rawValue)
                },
                features: features.map {
                    BrokerRegistrationRequest.Feature(
                        name: $0.name, minSupportedVersion: $0.levels.lowerBound,
                        maxSupportedVersion: $0.levels.upperBound)
                }, rack: rack, logDirs: directories.map(\.uuid))
            if previousRun?.isCleanShutdown == true {
                request.previousBrokerEpoch = previousEpoch.rawValue
            }
            return request
        }
    }
}

extension ErrorCode {
    /// True for registration errors that are not retriable.
    var isFatalForRegistration: Bool {
        self == .inconsistentClusterId || self == .invalidRegistration
            || self == .unsupportedVersion || self == .invalidRequest
    }
}

public import InternalRecords

/// The version of each metadata record that the cluster's `metadata.version` allows. Records are written in these
/// versions so that older nodes can read them.
public struct MetadataRecordVersions: Hashable, Sendable {
    private let metadata: MetadataVersion

    public init(metadata: MetadataVersion) { self.metadata = metadata }

    /// The highest record versions that this build supports.
    public static let newest = MetadataRecordVersions(metadata: .newest)

    /// The version to write `record` in.
    public func version(of record: MetadataRecord) -> Int16 {
        switch record {
        case .registerBroker: registration
        case .brokerRegistrationChange: registrationChange
        case .partition, .partitionChange: partition
        default: 0
        }
    }

    /// Returns the record without the fields that this `metadata.version` cannot represent. The controller builds the
    /// same records for every version, and this method removes unsupported fields before any node replays them.
    public func strippingUnsupportedFields(_ record: MetadataRecord) -> MetadataRecord {
        switch record {
        case .registerBroker(var broker):
            if !metadata.hasDirectories { broker.logDirs = [] }
            if !metadata.hasCordonedDirectories { broker.cordonedLogDirs = nil }
            return .registerBroker(broker)
        case .brokerRegistrationChange(var change):
            if !metadata.hasDirectories { change.logDirs = [] }
            if !metadata.hasCordonedDirectories { change.cordonedLogDirs = nil }
            return .brokerRegistrationChange(change)
        case .partition(var partition):
            if !metadata.hasDirectories { partition.directories = [] }
            if !metadata.hasEligibleReplicaRecords {
                partition.eligibleLeaderReplicas = nil
                partition.lastKnownElr = nil
            }
            return .partition(partition)
        case .partitionChange(var change):
            if !metadata.hasDirectories { change.directories = nil }
            if !metadata.hasEligibleReplicaRecords {
                change.eligibleLeaderReplicas = nil
                change.lastKnownElr = nil
            }
            return .partitionChange(change)
        default: return record
        }
    }

    private var registration: Int16 {
        if metadata.hasCordonedDirectories { return 4 }
        if metadata.hasDirectories { return 3 }
        return metadata.hasMigration ? 2 : 1
    }

    private var registrationChange: Int16 {
        if metadata.hasCordonedDirectories { return 3 }
        return metadata.hasDirectories ? 2 : 1
    }

    private var partition: Int16 {
        if metadata.hasEligibleReplicaRecords { return 2 }
        return metadata.hasDirectories ? 1 : 0
    }
}

extension MetadataImage {
    /// The record versions for this image's `metadata.version`.
    public var recordVersions: MetadataRecordVersions {
        MetadataRecordVersions(metadata: metadataVersion)
    }
}

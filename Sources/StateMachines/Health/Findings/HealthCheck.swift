/// The health checks of a running cluster. The raw values are the identifiers that findings and metrics show.
package enum HealthCheck: String, CaseIterable, Sendable {
    // Nodes and their connections.
    case noBroker = "no-broker"
    case certificateExpiry = "certificate-expiry"
    case fencedBroker = "fenced-broker"
    case brokerDown = "broker-down"
    case silentBroker = "silent-broker"
    case advertisedListener = "advertised-listener"
    case isolatedBroker = "isolated-broker"
    case peerUnreachable = "peer-unreachable"
    case brokerNotReady = "broker-not-ready"
    case controllerNotReady = "controller-not-ready"
    case duplicateBrokerID = "duplicate-broker-id"
    case clockSkew = "clock-skew"
    case connectionsRejected = "connections-rejected"
    case taskFailing = "task-failing"

    // The metadata quorum.
    case quorumMajority = "quorum-majority"
    case voterReplaced = "voter-replaced"
    case voterBehind = "voter-behind"
    case quorumSize = "quorum-size"
    case clusterIDMismatch = "cluster-id-mismatch"
    case quorumDisagreement = "quorum-disagreement"
    case metadataDivergence = "metadata-divergence"
    case recoveryUnconfirmed = "recovery-unconfirmed"

    // Disks.
    case failedDirectory = "failed-directory"
    case diskSpace = "disk-space"
    case diskInodes = "disk-inodes"

    // Partitions.
    case leaderless
    case leaderUnreachable = "leader-unreachable"
    case slowReplica = "slow-replica"
    case stalledFollower = "stalled-follower"
    case underReplicated = "under-replicated"
    case belowMinISR = "below-min-isr"
    case replicationFactor = "replication-factor"
    case singleRack = "single-rack"
    case minInSyncReplicas = "min-insync-replicas"
    case uncleanElection = "unclean-election"

    // The requests of clients.
    case writesFailing = "writes-failing"
    case readsFailing = "reads-failing"
    case requestsFailing = "requests-failing"
    case coordinatorFailing = "coordinator-failing"
    case clientThrottled = "client-throttled"
    case hangingTransaction = "hanging-transaction"

    // Records that are lost, damaged or removed from a log.
    case lostRecords = "lost-records"
    case missingRecords = "missing-records"
    case corruptRecords = "corrupt-records"
    case outdatedReplica = "outdated-replica"
    case setAside = "set-aside"

    // Tiered storage.
    case remoteMetadata = "remote-metadata"
    case remoteUpload = "remote-upload"
    case remoteRead = "remote-read"
    case remoteDelete = "remote-delete"
    case remoteLead = "remote-lead"
    case remoteRestore = "remote-restore"
    case remoteConfigure = "remote-configure"
    case remoteFollow = "remote-follow"
    case remoteEnable = "remote-enable"

    // Cluster mirrors.
    case mirrorSource = "mirror-source"
    case mirrorFailed = "mirror-failed"
    case mirrorStalled = "mirror-stalled"
    case mirrorDiverged = "mirror-diverged"
    case mirrorFence = "mirror-fence"
    case mirrorPaused = "mirror-paused"
    case mirrorLimitation = "mirror-limitation"

    // The parts of the cluster that could not be observed.
    case quorumUnknown = "quorum-unknown"
    case brokerUnknown = "broker-unknown"
    case controllerUnknown = "controller-unknown"
    case topicsUnknown = "topics-unknown"
}

/// The checks that must watch a partition or a group for some time. Only `martlet explain` runs these checks.
package enum ProgressCheck: String, CaseIterable, Sendable {
    case followerBehind = "follower-behind"
    case reassignment
    case openTransaction = "open-transaction"
    case coordinatorUnavailable = "coordinator-unavailable"
    case rebalancing
    case recentRebalance = "recent-rebalance"
    case frequentRebalances = "frequent-rebalances"
    case offsetOutOfRange = "offset-out-of-range"
    case offsetBeyondEnd = "offset-beyond-end"
    case noMembers = "no-members"
    case selfAssigned = "self-assigned"
    case groupLag = "group-lag"
    case slowMember = "slow-member"
    case unassignedPartitions = "unassigned-partitions"
    case laggingGroups = "lagging-groups"
    case unexaminedGroups = "unexamined-groups"
}

/// The checks of a node's configuration file and of its machine. Only `martlet doctor --config` runs these checks.
package enum ConfigurationCheck: String, CaseIterable, Sendable {
    case configuration
    case directory
    case certificates
    case port
    case fileLimit = "file-limit"
    case remoteStore = "remote-store"
    case controllers
    case otherCluster = "other-cluster"
    case advertisedListener = "advertised-listener"
    case quorumSize = "quorum-size"
    case replicationFactor = "replication-factor"
}

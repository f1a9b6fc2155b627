/// A Kafka protocol error code, with its name and retry behaviour (Kafka's `Errors`).
///
/// This is a struct rather than an enum, so that an unknown code from a newer peer can be forwarded unchanged.
public struct ErrorCode: Hashable, Sendable, RawRepresentable {
    public let rawValue: Int16
    @inlinable public init(rawValue: Int16) { self.rawValue = rawValue }

    public static let unknownServerError = ErrorCode(rawValue: -1)
    public static let none = ErrorCode(rawValue: 0)
    public static let offsetOutOfRange = ErrorCode(rawValue: 1)
    public static let corruptMessage = ErrorCode(rawValue: 2)
    public static let unknownTopicOrPartition = ErrorCode(rawValue: 3)
    public static let invalidFetchSize = ErrorCode(rawValue: 4)
    public static let leaderNotAvailable = ErrorCode(rawValue: 5)
    public static let notLeaderOrFollower = ErrorCode(rawValue: 6)
    public static let requestTimedOut = ErrorCode(rawValue: 7)
    public static let brokerNotAvailable = ErrorCode(rawValue: 8)
    public static let replicaNotAvailable = ErrorCode(rawValue: 9)
    public static let messageTooLarge = ErrorCode(rawValue: 10)
    public static let staleControllerEpoch = ErrorCode(rawValue: 11)
    public static let offsetMetadataTooLarge = ErrorCode(rawValue: 12)
    public static let networkException = ErrorCode(rawValue: 13)
    public static let coordinatorLoadInProgress = ErrorCode(rawValue: 14)
    public static let coordinatorNotAvailable = ErrorCode(rawValue: 15)
    public static let notCoordinator = ErrorCode(rawValue: 16)
    public static let invalidTopicException = ErrorCode(rawValue: 17)
    public static let recordListTooLarge = ErrorCode(rawValue: 18)
    public static let notEnoughReplicas = ErrorCode(rawValue: 19)
    public static let notEnoughReplicasAfterAppend = ErrorCode(rawValue: 20)
    public static let invalidRequiredAcks = ErrorCode(rawValue: 21)
    public static let illegalGeneration = ErrorCode(rawValue: 22)
    public static let inconsistentGroupProtocol = ErrorCode(rawValue: 23)
    public static let invalidGroupId = ErrorCode(rawValue: 24)
    public static let unknownMemberId = ErrorCode(rawValue: 25)
    public static let invalidSessionTimeout = ErrorCode(rawValue: 26)
    public static let rebalanceInProgress = ErrorCode(rawValue: 27)
    public static let invalidCommitOffsetSize = ErrorCode(rawValue: 28)
    public static let topicAuthorizationFailed = ErrorCode(rawValue: 29)
    public static let groupAuthorizationFailed = ErrorCode(rawValue: 30)
    public static let clusterAuthorizationFailed = ErrorCode(rawValue: 31)
    public static let invalidTimestamp = ErrorCode(rawValue: 32)
    public static let unsupportedSaslMechanism = ErrorCode(rawValue: 33)
    public static let illegalSaslState = ErrorCode(rawValue: 34)
    public static let unsupportedVersion = ErrorCode(rawValue: 35)
    public static let topicAlreadyExists = ErrorCode(rawValue: 36)
    public static let invalidPartitions = ErrorCode(rawValue: 37)
    public static let invalidReplicationFactor = ErrorCode(rawValue: 38)
    public static let invalidReplicaAssignment = ErrorCode(rawValue: 39)
    public static let invalidConfig = ErrorCode(rawValue: 40)
    public static let notController = ErrorCode(rawValue: 41)
    public static let invalidRequest = ErrorCode(rawValue: 42)
    public static let unsupportedForMessageFormat = ErrorCode(rawValue: 43)
    public static let policyViolation = ErrorCode(rawValue: 44)
    public static let outOfOrderSequenceNumber = ErrorCode(rawValue: 45)
    public static let duplicateSequenceNumber = ErrorCode(rawValue: 46)
    public static let invalidProducerEpoch = ErrorCode(rawValue: 47)
    public static let invalidTxnState = ErrorCode(rawValue: 48)
    public static let invalidProducerIdMapping = ErrorCode(rawValue: 49)
    public static let invalidTransactionTimeout = ErrorCode(rawValue: 50)
    public static let concurrentTransactions = ErrorCode(rawValue: 51)
    public static let transactionCoordinatorFenced = ErrorCode(rawValue: 52)
    public static let transactionalIdAuthorizationFailed = ErrorCode(rawValue: 53)
    public static let securityDisabled = ErrorCode(rawValue: 54)
    public static let operationNotAttempted = ErrorCode(rawValue: 55)
    public static let kafkaStorageError = ErrorCode(rawValue: 56)
    public static let logDirNotFound = ErrorCode(rawValue: 57)
    public static let saslAuthenticationFailed = ErrorCode(rawValue: 58)
    public static let unknownProducerId = ErrorCode(rawValue: 59)
    public static let reassignmentInProgress = ErrorCode(rawValue: 60)
    public static let delegationTokenAuthDisabled = ErrorCode(rawValue: 61)
    public static let delegationTokenNotFound = ErrorCode(rawValue: 62)
    public static let delegationTokenOwnerMismatch = ErrorCode(rawValue: 63)
    public static let delegationTokenRequestNotAllowed = ErrorCode(rawValue: 64)
    public static let delegationTokenAuthorizationFailed = ErrorCode(rawValue: 65)
    public static let delegationTokenExpired = ErrorCode(rawValue: 66)
    public static let invalidPrincipalType = ErrorCode(rawValue: 67)
    public static let nonEmptyGroup = ErrorCode(rawValue: 68)
    public static let groupIdNotFound = ErrorCode(rawValue: 69)
    public static let fetchSessionIdNotFound = ErrorCode(rawValue: 70)
    public static let invalidFetchSessionEpoch = ErrorCode(rawValue: 71)
    public static let listenerNotFound = ErrorCode(rawValue: 72)
    public static let topicDeletionDisabled = ErrorCode(rawValue: 73)
    public static let fencedLeaderEpoch = ErrorCode(rawValue: 74)
    public static let unknownLeaderEpoch = ErrorCode(rawValue: 75)
    public static let unsupportedCompressionType = ErrorCode(rawValue: 76)
    public static let staleBrokerEpoch = ErrorCode(rawValue: 77)
    public static let offsetNotAvailable = ErrorCode(rawValue: 78)
    public static let memberIdRequired = ErrorCode(rawValue: 79)
    public static let preferredLeaderNotAvailable = ErrorCode(rawValue: 80)
    public static let groupMaxSizeReached = ErrorCode(rawValue: 81)
    public static let fencedInstanceId = ErrorCode(rawValue: 82)
    public static let eligibleLeadersNotAvailable = ErrorCode(rawValue: 83)
    public static let electionNotNeeded = ErrorCode(rawValue: 84)
    public static let noReassignmentInProgress = ErrorCode(rawValue: 85)
    public static let groupSubscribedToTopic = ErrorCode(rawValue: 86)
    public static let invalidRecord = ErrorCode(rawValue: 87)
    public static let unstableOffsetCommit = ErrorCode(rawValue: 88)
    public static let throttlingQuotaExceeded = ErrorCode(rawValue: 89)
    public static let producerFenced = ErrorCode(rawValue: 90)
    public static let resourceNotFound = ErrorCode(rawValue: 91)
    public static let duplicateResource = ErrorCode(rawValue: 92)
    public static let unacceptableCredential = ErrorCode(rawValue: 93)
    public static let inconsistentVoterSet = ErrorCode(rawValue: 94)
    public static let invalidUpdateVersion = ErrorCode(rawValue: 95)
    public static let featureUpdateFailed = ErrorCode(rawValue: 96)
    public static let principalDeserializationFailure = ErrorCode(rawValue: 97)
    public static let snapshotNotFound = ErrorCode(rawValue: 98)
    public static let positionOutOfRange = ErrorCode(rawValue: 99)
    public static let unknownTopicId = ErrorCode(rawValue: 100)
    public static let duplicateBrokerRegistration = ErrorCode(rawValue: 101)
    public static let brokerIdNotRegistered = ErrorCode(rawValue: 102)
    public static let inconsistentTopicId = ErrorCode(rawValue: 103)
    public static let inconsistentClusterId = ErrorCode(rawValue: 104)
    public static let transactionalIdNotFound = ErrorCode(rawValue: 105)
    public static let fetchSessionTopicIdError = ErrorCode(rawValue: 106)
    public static let ineligibleReplica = ErrorCode(rawValue: 107)
    public static let newLeaderElected = ErrorCode(rawValue: 108)
    public static let offsetMovedToTieredStorage = ErrorCode(rawValue: 109)
    public static let fencedMemberEpoch = ErrorCode(rawValue: 110)
    public static let unreleasedInstanceId = ErrorCode(rawValue: 111)
    public static let unsupportedAssignor = ErrorCode(rawValue: 112)
    public static let staleMemberEpoch = ErrorCode(rawValue: 113)
    public static let mismatchedEndpointType = ErrorCode(rawValue: 114)
    public static let unsupportedEndpointType = ErrorCode(rawValue: 115)
    public static let unknownControllerId = ErrorCode(rawValue: 116)
    public static let unknownSubscriptionId = ErrorCode(rawValue: 117)
    public static let telemetryTooLarge = ErrorCode(rawValue: 118)
    public static let invalidRegistration = ErrorCode(rawValue: 119)
    public static let transactionAbortable = ErrorCode(rawValue: 120)
    public static let invalidRecordState = ErrorCode(rawValue: 121)
    public static let shareSessionNotFound = ErrorCode(rawValue: 122)
    public static let invalidShareSessionEpoch = ErrorCode(rawValue: 123)
    public static let fencedStateEpoch = ErrorCode(rawValue: 124)
    public static let invalidVoterKey = ErrorCode(rawValue: 125)
    public static let duplicateVoter = ErrorCode(rawValue: 126)
    public static let voterNotFound = ErrorCode(rawValue: 127)
    public static let invalidRegularExpression = ErrorCode(rawValue: 128)
    public static let rebootstrapRequired = ErrorCode(rawValue: 129)
    public static let streamsInvalidTopology = ErrorCode(rawValue: 130)
    public static let streamsInvalidTopologyEpoch = ErrorCode(rawValue: 131)
    public static let streamsTopologyFenced = ErrorCode(rawValue: 132)
    public static let shareSessionLimitReached = ErrorCode(rawValue: 133)
    public static let groupDeletionFailed = ErrorCode(rawValue: 134)
    public static let streamsTopologyDescriptionUpdateFailed = ErrorCode(rawValue: 135)
    public static let controllerIdNotRegistered = ErrorCode(rawValue: 136)
}

extension ErrorCode: CustomStringConvertible {
    /// The action that a client takes after an error: fail, retry, or refresh its metadata and retry.
    public enum RetryPolicy: Sendable {
        /// Report the error to the application.
        case fail
        /// Send the same request again.
        case retry
        /// Refresh the metadata or find the coordinator again, then retry.
        case refreshAndRetry
    }

    struct Entry: Sendable {
        let name: String
        let retryPolicy: RetryPolicy
    }

    static let table: [ErrorCode: Entry] = [
        .unknownServerError: Entry(name: "UNKNOWN_SERVER_ERROR", retryPolicy: .fail),
        .none: Entry(name: "NONE", retryPolicy: .fail),
        .offsetOutOfRange: Entry(name: "OFFSET_OUT_OF_RANGE", retryPolicy: .fail),
        .corruptMessage: Entry(name: "CORRUPT_MESSAGE", retryPolicy: .retry),
        .unknownTopicOrPartition: Entry(
            name: "UNKNOWN_TOPIC_OR_PARTITION", retryPolicy: .refreshAndRetry),
        .invalidFetchSize: Entry(name: "INVALID_FETCH_SIZE", retryPolicy: .fail),
        .leaderNotAvailable: Entry(name: "LEADER_NOT_AVAILABLE", retryPolicy: .refreshAndRetry),
        .notLeaderOrFollower: Entry(name: "NOT_LEADER_OR_FOLLOWER", retryPolicy: .refreshAndRetry),
        .requestTimedOut: Entry(name: "REQUEST_TIMED_OUT", retryPolicy: .retry),
        .brokerNotAvailable: Entry(name: "BROKER_NOT_AVAILABLE", retryPolicy: .fail),
        .replicaNotAvailable: Entry(name: "REPLICA_NOT_AVAILABLE", retryPolicy: .refreshAndRetry),
        .messageTooLarge: Entry(name: "MESSAGE_TOO_LARGE", retryPolicy: .fail),
        .staleControllerEpoch: Entry(name: "STALE_CONTROLLER_EPOCH", retryPolicy: .fail),
        .offsetMetadataTooLarge: Entry(name: "OFFSET_METADATA_TOO_LARGE", retryPolicy: .fail),
        .networkException: Entry(name: "NETWORK_EXCEPTION", retryPolicy: .refreshAndRetry),
        .coordinatorLoadInProgress: Entry(
            name: "COORDINATOR_LOAD_IN_PROGRESS", retryPolicy: .retry),
        .coordinatorNotAvailable: Entry(
            name: "COORDINATOR_NOT_AVAILABLE", retryPolicy: .refreshAndRetry),
        .notCoordinator: Entry(name: "NOT_COORDINATOR", retryPolicy: .refreshAndRetry),
        .invalidTopicException: Entry(name: "INVALID_TOPIC_EXCEPTION", retryPolicy: .fail),
        .recordListTooLarge: Entry(name: "RECORD_LIST_TOO_LARGE", retryPolicy: .fail),
        .notEnoughReplicas: Entry(name: "NOT_ENOUGH_REPLICAS", retryPolicy: .retry),
        .notEnoughReplicasAfterAppend: Entry(
            name: "NOT_ENOUGH_REPLICAS_AFTER_APPEND", retryPolicy: .retry),
        .invalidRequiredAcks: Entry(name: "INVALID_REQUIRED_ACKS", retryPolicy: .fail),
        .illegalGeneration: Entry(name: "ILLEGAL_GENERATION", retryPolicy: .fail),
        .inconsistentGroupProtocol: Entry(name: "INCONSISTENT_GROUP_PROTOCOL", retryPolicy: .fail),
        .invalidGroupId: Entry(name: "INVALID_GROUP_ID", retryPolicy: .fail),
        .unknownMemberId: Entry(name: "UNKNOWN_MEMBER_ID", retryPolicy: .fail),
        .invalidSessionTimeout: Entry(name: "INVALID_SESSION_TIMEOUT", retryPolicy: .fail),
        .rebalanceInProgress: Entry(name: "REBALANCE_IN_PROGRESS", retryPolicy: .fail),
        .invalidCommitOffsetSize: Entry(name: "INVALID_COMMIT_OFFSET_SIZE", retryPolicy: .fail),
        .topicAuthorizationFailed: Entry(name: "TOPIC_AUTHORIZATION_FAILED", retryPolicy: .fail),
        .groupAuthorizationFailed: Entry(name: "GROUP_AUTHORIZATION_FAILED", retryPolicy: .fail),
        .clusterAuthorizationFailed: Entry(
            name: "CLUSTER_AUTHORIZATION_FAILED", retryPolicy: .fail),
        .invalidTimestamp: Entry(name: "INVALID_TIMESTAMP", retryPolicy: .fail),
        .unsupportedSaslMechanism: Entry(name: "UNSUPPORTED_SASL_MECHANISM", retryPolicy: .fail),
        .illegalSaslState: Entry(name: "ILLEGAL_SASL_STATE", retryPolicy: .fail),
        .unsupportedVersion: Entry(name: "UNSUPPORTED_VERSION", retryPolicy: .fail),
        .topicAlreadyExists: Entry(name: "TOPIC_ALREADY_EXISTS", retryPolicy: .fail),
        .invalidPartitions: Entry(name: "INVALID_PARTITIONS", retryPolicy: .fail),
        .invalidReplicationFactor: Entry(name: "INVALID_REPLICATION_FACTOR", retryPolicy: .fail),
        .invalidReplicaAssignment: Entry(name: "INVALID_REPLICA_ASSIGNMENT", retryPolicy: .fail),
        .invalidConfig: Entry(name: "INVALID_CONFIG", retryPolicy: .fail),
        .notController: Entry(name: "NOT_CONTROLLER", retryPolicy: .retry),
        .invalidRequest: Entry(name: "INVALID_REQUEST", retryPolicy: .fail),
        .unsupportedForMessageFormat: Entry(
            name: "UNSUPPORTED_FOR_MESSAGE_FORMAT", retryPolicy: .fail),
        .policyViolation: Entry(name: "POLICY_VIOLATION", retryPolicy: .fail),
        .outOfOrderSequenceNumber: Entry(name: "OUT_OF_ORDER_SEQUENCE_NUMBER", retryPolicy: .fail),
        .duplicateSequenceNumber: Entry(name: "DUPLICATE_SEQUENCE_NUMBER", retryPolicy: .fail),
        .invalidProducerEpoch: Entry(name: "INVALID_PRODUCER_EPOCH", retryPolicy: .fail),
        .invalidTxnState: Entry(name: "INVALID_TXN_STATE", retryPolicy: .fail),
        .invalidProducerIdMapping: Entry(name: "INVALID_PRODUCER_ID_MAPPING", retryPolicy: .fail),
        .invalidTransactionTimeout: Entry(name: "INVALID_TRANSACTION_TIMEOUT", retryPolicy: .fail),
        .concurrentTransactions: Entry(name: "CONCURRENT_TRANSACTIONS", retryPolicy: .retry),
        .transactionCoordinatorFenced: Entry(
            name: "TRANSACTION_COORDINATOR_FENCED", retryPolicy: .fail),
        .transactionalIdAuthorizationFailed: Entry(
            name: "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", retryPolicy: .fail),
        .securityDisabled: Entry(name: "SECURITY_DISABLED", retryPolicy: .fail),
        .operationNotAttempted: Entry(name: "OPERATION_NOT_ATTEMPTED", retryPolicy: .fail),
        .kafkaStorageError: Entry(name: "KAFKA_STORAGE_ERROR", retryPolicy: .refreshAndRetry),
        .logDirNotFound: Entry(name: "LOG_DIR_NOT_FOUND", retryPolicy: .fail),
        .saslAuthenticationFailed: Entry(name: "SASL_AUTHENTICATION_FAILED", retryPolicy: .fail),
        .unknownProducerId: Entry(name: "UNKNOWN_PRODUCER_ID", retryPolicy: .fail),
        .reassignmentInProgress: Entry(name: "REASSIGNMENT_IN_PROGRESS", retryPolicy: .fail),
        .delegationTokenAuthDisabled: Entry(
            name: "DELEGATION_TOKEN_AUTH_DISABLED", retryPolicy: .fail),
        .delegationTokenNotFound: Entry(name: "DELEGATION_TOKEN_NOT_FOUND", retryPolicy: .fail),
        .delegationTokenOwnerMismatch: Entry(
            name: "DELEGATION_TOKEN_OWNER_MISMATCH", retryPolicy: .fail),
        .delegationTokenRequestNotAllowed: Entry(
            name: "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", retryPolicy: .fail),
        .delegationTokenAuthorizationFailed: Entry(
            name: "DELEGATION_TOKEN_AUTHORIZATION_FAILED", retryPolicy: .fail),
        .delegationTokenExpired: Entry(name: "DELEGATION_TOKEN_EXPIRED", retryPolicy: .fail),
        .invalidPrincipalType: Entry(name: "INVALID_PRINCIPAL_TYPE", retryPolicy: .fail),
        .nonEmptyGroup: Entry(name: "NON_EMPTY_GROUP", retryPolicy: .fail),
        .groupIdNotFound: Entry(name: "GROUP_ID_NOT_FOUND", retryPolicy: .fail),
        .fetchSessionIdNotFound: Entry(name: "FETCH_SESSION_ID_NOT_FOUND", retryPolicy: .retry),
        .invalidFetchSessionEpoch: Entry(name: "INVALID_FETCH_SESSION_EPOCH", retryPolicy: .retry),
        .listenerNotFound: Entry(name: "LISTENER_NOT_FOUND", retryPolicy: .refreshAndRetry),
        .topicDeletionDisabled: Entry(name: "TOPIC_DELETION_DISABLED", retryPolicy: .fail),
        .fencedLeaderEpoch: Entry(name: "FENCED_LEADER_EPOCH", retryPolicy: .refreshAndRetry),
        .unknownLeaderEpoch: Entry(name: "UNKNOWN_LEADER_EPOCH", retryPolicy: .retry),
        .unsupportedCompressionType: Entry(
            name: "UNSUPPORTED_COMPRESSION_TYPE", retryPolicy: .fail),
        .staleBrokerEpoch: Entry(name: "STALE_BROKER_EPOCH", retryPolicy: .fail),
        .offsetNotAvailable: Entry(name: "OFFSET_NOT_AVAILABLE", retryPolicy: .retry),
        .memberIdRequired: Entry(name: "MEMBER_ID_REQUIRED", retryPolicy: .fail),
        .preferredLeaderNotAvailable: Entry(
            name: "PREFERRED_LEADER_NOT_AVAILABLE", retryPolicy: .refreshAndRetry),
        .groupMaxSizeReached: Entry(name: "GROUP_MAX_SIZE_REACHED", retryPolicy: .fail),
        .fencedInstanceId: Entry(name: "FENCED_INSTANCE_ID", retryPolicy: .fail),
        .eligibleLeadersNotAvailable: Entry(
            name: "ELIGIBLE_LEADERS_NOT_AVAILABLE", retryPolicy: .refreshAndRetry),
        .electionNotNeeded: Entry(name: "ELECTION_NOT_NEEDED", retryPolicy: .refreshAndRetry),
        .noReassignmentInProgress: Entry(name: "NO_REASSIGNMENT_IN_PROGRESS", retryPolicy: .fail),
        .groupSubscribedToTopic: Entry(name: "GROUP_SUBSCRIBED_TO_TOPIC", retryPolicy: .fail),
        .invalidRecord: Entry(name: "INVALID_RECORD", retryPolicy: .fail),
        .unstableOffsetCommit: Entry(name: "UNSTABLE_OFFSET_COMMIT", retryPolicy: .retry),
        .throttlingQuotaExceeded: Entry(name: "THROTTLING_QUOTA_EXCEEDED", retryPolicy: .retry),
        .producerFenced: Entry(name: "PRODUCER_FENCED", retryPolicy: .fail),
        .resourceNotFound: Entry(name: "RESOURCE_NOT_FOUND", retryPolicy: .fail),
        .duplicateResource: Entry(name: "DUPLICATE_RESOURCE", retryPolicy: .fail),
        .unacceptableCredential: Entry(name: "UNACCEPTABLE_CREDENTIAL", retryPolicy: .fail),
        .inconsistentVoterSet: Entry(name: "INCONSISTENT_VOTER_SET", retryPolicy: .fail),
        .invalidUpdateVersion: Entry(name: "INVALID_UPDATE_VERSION", retryPolicy: .fail),
        .featureUpdateFailed: Entry(name: "FEATURE_UPDATE_FAILED", retryPolicy: .fail),
        .principalDeserializationFailure: Entry(
            name: "PRINCIPAL_DESERIALIZATION_FAILURE", retryPolicy: .fail),
        .snapshotNotFound: Entry(name: "SNAPSHOT_NOT_FOUND", retryPolicy: .fail),
        .positionOutOfRange: Entry(name: "POSITION_OUT_OF_RANGE", retryPolicy: .fail),
        .unknownTopicId: Entry(name: "UNKNOWN_TOPIC_ID", retryPolicy: .refreshAndRetry),
        .duplicateBrokerRegistration: Entry(
            name: "DUPLICATE_BROKER_REGISTRATION", retryPolicy: .fail),
        .brokerIdNotRegistered: Entry(name: "BROKER_ID_NOT_REGISTERED", retryPolicy: .fail),
        .inconsistentTopicId: Entry(name: "INCONSISTENT_TOPIC_ID", retryPolicy: .refreshAndRetry),
        .inconsistentClusterId: Entry(name: "INCONSISTENT_CLUSTER_ID", retryPolicy: .fail),
        .transactionalIdNotFound: Entry(name: "TRANSACTIONAL_ID_NOT_FOUND", retryPolicy: .fail),
        .fetchSessionTopicIdError: Entry(name: "FETCH_SESSION_TOPIC_ID_ERROR", retryPolicy: .retry),
        .ineligibleReplica: Entry(name: "INELIGIBLE_REPLICA", retryPolicy: .fail),
        .newLeaderElected: Entry(name: "NEW_LEADER_ELECTED", retryPolicy: .fail),
        .offsetMovedToTieredStorage: Entry(
            name: "OFFSET_MOVED_TO_TIERED_STORAGE", retryPolicy: .fail),
        .fencedMemberEpoch: Entry(name: "FENCED_MEMBER_EPOCH", retryPolicy: .fail),
        .unreleasedInstanceId: Entry(name: "UNRELEASED_INSTANCE_ID", retryPolicy: .fail),
        .unsupportedAssignor: Entry(name: "UNSUPPORTED_ASSIGNOR", retryPolicy: .fail),
        .staleMemberEpoch: Entry(name: "STALE_MEMBER_EPOCH", retryPolicy: .fail),
        .mismatchedEndpointType: Entry(name: "MISMATCHED_ENDPOINT_TYPE", retryPolicy: .fail),
        .unsupportedEndpointType: Entry(name: "UNSUPPORTED_ENDPOINT_TYPE", retryPolicy: .fail),
        .unknownControllerId: Entry(name: "UNKNOWN_CONTROLLER_ID", retryPolicy: .fail),
        .unknownSubscriptionId: Entry(name: "UNKNOWN_SUBSCRIPTION_ID", retryPolicy: .fail),
        .telemetryTooLarge: Entry(name: "TELEMETRY_TOO_LARGE", retryPolicy: .fail),
        .invalidRegistration: Entry(name: "INVALID_REGISTRATION", retryPolicy: .fail),
        .transactionAbortable: Entry(name: "TRANSACTION_ABORTABLE", retryPolicy: .fail),
        .invalidRecordState: Entry(name: "INVALID_RECORD_STATE", retryPolicy: .fail),
        .shareSessionNotFound: Entry(name: "SHARE_SESSION_NOT_FOUND", retryPolicy: .retry),
        .invalidShareSessionEpoch: Entry(name: "INVALID_SHARE_SESSION_EPOCH", retryPolicy: .retry),
        .fencedStateEpoch: Entry(name: "FENCED_STATE_EPOCH", retryPolicy: .fail),
        .invalidVoterKey: Entry(name: "INVALID_VOTER_KEY", retryPolicy: .fail),
        .duplicateVoter: Entry(name: "DUPLICATE_VOTER", retryPolicy: .fail),
        .voterNotFound: Entry(name: "VOTER_NOT_FOUND", retryPolicy: .fail),
        .invalidRegularExpression: Entry(name: "INVALID_REGULAR_EXPRESSION", retryPolicy: .fail),
        .rebootstrapRequired: Entry(name: "REBOOTSTRAP_REQUIRED", retryPolicy: .fail),
        .streamsInvalidTopology: Entry(name: "STREAMS_INVALID_TOPOLOGY", retryPolicy: .fail),
        .streamsInvalidTopologyEpoch: Entry(
            name: "STREAMS_INVALID_TOPOLOGY_EPOCH", retryPolicy: .fail),
        .streamsTopologyFenced: Entry(name: "STREAMS_TOPOLOGY_FENCED", retryPolicy: .fail),
        .shareSessionLimitReached: Entry(name: "SHARE_SESSION_LIMIT_REACHED", retryPolicy: .retry),
        .groupDeletionFailed: Entry(name: "GROUP_DELETION_FAILED", retryPolicy: .fail),
        .streamsTopologyDescriptionUpdateFailed: Entry(
            name: "STREAMS_TOPOLOGY_DESCRIPTION_UPDATE_FAILED", retryPolicy: .fail),
        .controllerIdNotRegistered: Entry(name: "CONTROLLER_ID_NOT_REGISTERED", retryPolicy: .fail),
    ]

    /// Kafka's name for the code, or `UNKNOWN(n)` if this build does not know it.
    public var name: String { Self.table[self]?.name ?? "UNKNOWN(\(rawValue))" }

    /// The retry policy for this error code. Unknown codes are not retried.
    public var retryPolicy: RetryPolicy { Self.table[self]?.retryPolicy ?? .fail }

    public var description: String { name }
}

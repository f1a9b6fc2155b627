public import Model

/// Replaces error codes that older API versions do not support with codes that those versions understand.
extension ErrorCode {
    /// Maps PRODUCER_FENCED to INVALID_PRODUCER_EPOCH for versions before `first` (KIP-588).
    public func downgradingProducerFenced(before first: Int16, in version: Int16) -> ErrorCode {
        self == .producerFenced && version < first ? .invalidProducerEpoch : self
    }

    /// Maps KAFKA_STORAGE_ERROR to NOT_LEADER_OR_FOLLOWER for versions before `first`, so that older clients retry
    /// instead of failing (KIP-112).
    public func downgradingStorageError(before first: Int16, in version: Int16) -> ErrorCode {
        self == .kafkaStorageError && version < first ? .notLeaderOrFollower : self
    }
}

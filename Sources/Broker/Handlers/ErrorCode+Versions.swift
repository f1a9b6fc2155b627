internal import Model

/// What is told instead of a code that an API knows only from its version `first` on.
extension ErrorCode {
    /// Clients of before know INVALID_PRODUCER_EPOCH only (KIP-588).
    func fenced(toldFrom first: Int16, in version: Int16) -> ErrorCode {
        self == .producerFenced && version < first ? .invalidProducerEpoch : self
    }

    /// Clients of before would give up at KAFKA_STORAGE_ERROR, where they are to ask again (KIP-112).
    func storage(toldFrom first: Int16, in version: Int16) -> ErrorCode {
        self == .kafkaStorageError && version < first ? .notLeaderOrFollower : self
    }
}

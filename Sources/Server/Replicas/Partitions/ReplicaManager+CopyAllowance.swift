internal import ServerCore

/// A fetch copies small record sets into its response, which saves a system call for each set. The copies stay in
/// memory until the client reads them, so their total size is limited. Other record sets are sent from their files, as
/// in Kafka.
extension ReplicaManager {
    /// The bytes of records that one fetch may copy on one loop.
    static let copiedBytesMax = 1 << 20

    /// Resets the number of record bytes that the next fetch read may copy into its response.
    package func resetCopyAllowance() {
        let budget = context.node.responseBudget
        copyAllowance = budget.used < budget.copyLimit ? Self.copiedBytesMax : 0
    }

    /// Deducts `count` from the bytes that the current fetch read may copy. Returns false if not enough remain.
    func mayCopy(_ count: Int) -> Bool {
        guard count <= copyAllowance else {
            context.metrics.network.limitReached(.fetchCopy)
            return false
        }
        copyAllowance -= count
        return true
    }
}

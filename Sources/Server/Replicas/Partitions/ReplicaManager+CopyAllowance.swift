internal import ServerCore

/// Limits how many record bytes a fetch copies into its response.
///
/// Copying a small record set saves a system call, but the copy stays in memory until the client reads it. Other record
/// sets are sent from their files, as in Kafka.
extension ReplicaManager {
    /// The maximum number of record bytes that one fetch may copy into its response on one event loop.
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

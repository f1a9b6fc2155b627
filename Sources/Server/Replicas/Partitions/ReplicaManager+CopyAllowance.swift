internal import ServerCore

/// A fetch copies small runs of records into its response, which saves a system call for each run. The copies stay in
/// memory until the client reads them, so their size is limited. Other runs are sent from their files, as in Kafka.
extension ReplicaManager {
    /// The bytes of records that one fetch may copy on one loop.
    static let copiedBytesMax = 1 << 20

    /// Sets the allowance for the read that is about to start.
    package func resetCopyAllowance() {
        let budget = context.node.responseBudget
        copyAllowance = budget.used < budget.copyLimit ? Self.copiedBytesMax : 0
    }

    /// Takes `count` bytes from the allowance of the current read. Returns false if too few are left.
    func mayCopy(_ count: Int) -> Bool {
        guard count <= copyAllowance else {
            context.metrics.network.limitReached(.fetchCopy)
            return false
        }
        copyAllowance -= count
        return true
    }
}

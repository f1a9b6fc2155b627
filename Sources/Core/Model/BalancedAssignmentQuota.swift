/// The quotas for distributing items evenly among members, so that no two members differ by more than one item.
public struct BalancedAssignmentQuota: Equatable, Sendable {
    private let each: Int
    /// The number of members that may still receive one item more than the base quota `each`.
    private var extra: Int

    /// Creates the quotas for dividing `total` items among the members.
    ///
    /// - Parameters:
    ///   - total: the number of items, including those that are already assigned.
    ///   - counts: the number of items that each member already has, which may exceed its quota.
    /// - Precondition: `counts` is not empty.
    public init(of total: Int, having counts: [Int]) {
        precondition(!counts.isEmpty, "at least one member is required")
        let (each, extra) = total.quotientAndRemainder(dividingBy: counts.count)
        self.each = each
        self.extra = max(extra - counts.count { $0 > each }, 0)
    }

    /// Tries to assign one more item to a member that has `count` items. Returns false if the member's quota is full.
    public mutating func tryAssign(having count: Int) -> Bool {
        if count < each { return true }
        guard count == each, extra > 0 else { return false }
        extra -= 1
        return true
    }
}

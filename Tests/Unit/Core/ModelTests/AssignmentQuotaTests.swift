import Testing

@testable import Model

@Suite("Balanced quotas and range assignment")
struct AssignmentQuotaTests {
    @Test
    func `the quota for a balanced assignment counts the items already assigned to each member`() {
        #expect(taken([3, 1, 2], of: BalancedAssignmentQuota(of: 7, having: [3, 0, 0])) == [1])
        // Five items among three members: only the first two may receive a second item.
        #expect(
            taken([1, 1, 1], of: BalancedAssignmentQuota(of: 5, having: [0, 0, 0])) == [1, 1])
        #expect(taken([4, 2, 1], of: BalancedAssignmentQuota(of: 4, having: [4, 0])) == [1])
    }

    /// Offers one more item to each member in turn, where `counts` lists how many items each member has. Returns the
    /// counts of the members that the quota `share` accepts.
    private func taken(_ counts: [Int], of share: BalancedAssignmentQuota) -> [Int] {
        var share = share
        return counts.filter { share.tryAssign(having: $0) }
    }

    @Test func `range assignment is contiguous and prefers partitions in a member's rack`() {
        let plain = RangeAssignment.split(5, among: 2) { _, _ in false }
        #expect(plain == [[0, 1, 2], [3, 4]])
        #expect(RangeAssignment.split(5, among: 2) { _, _ in true } == plain)
        #expect(RangeAssignment.split(4, among: 2) { $0 == Int($1) % 2 } == [[0, 2], [1, 3]])
        // The second member's rack has every partition, but it gets no more than its quota.
        #expect(
            RangeAssignment.split(4, among: 2) { taker, _ in taker == 1 } == [[2, 3], [0, 1]])
        #expect(RangeAssignment.split(1, among: 3) { _, _ in false } == [[0], [], []])
    }
}

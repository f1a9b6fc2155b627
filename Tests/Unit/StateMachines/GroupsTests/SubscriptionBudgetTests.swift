import Bytes
import InternalRecords
import Testing

@testable import Groups

@Suite("Subscriptions in classic member metadata")
struct SubscriptionBudgetTests {
    @Test
    func
        `decoding classic member subscriptions is limited by their total number of array elements`()
    {
        // Version 0, the topics "a" and "b", and no user data.
        let metadata: SharedBytes = [0, 0, 0, 0, 0, 2, 0, 1, 97, 0, 1, 98, 255, 255, 255, 255]
        var budget = 3
        let first = ClassicGroup.subscription(in: metadata, budget: &budget)
        let second = ClassicGroup.subscription(in: metadata, budget: &budget)
        #expect(first?.topics.count == 2)
        #expect(second == nil)
    }
}

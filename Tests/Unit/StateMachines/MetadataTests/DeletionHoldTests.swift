import Metadata
import Model
import Testing

@Suite("The deletion hold of a quorum recovery")
struct DeletionHoldTests {
    @Test(arguments: [nil, ""] as [String?])
    func `a cluster without an unconfirmed recovery holds no deletions`(value: String?) {
        let hold = DeletionHold(configValue: value)
        #expect(!hold.covers(BrokerID(1)) && hold.configValue == nil)
    }

    @Test(arguments: ["*,1", "1, all"])
    func `a wildcard or a malformed entry makes the deletion hold cover unlisted nodes`(
        value: String
    ) {
        let hold = DeletionHold(configValue: value)
        #expect(hold.covers(BrokerID(9)) && hold.configValue == "*,1")
    }

    @Test func `a confirmation keeps the hold on listed and registered brokers that are down`() {
        let remaining = DeletionHold(configValue: "*,1,2").confirmed(
            for: [BrokerID(1)], among: [BrokerID(1), BrokerID(3)])
        #expect(remaining.configValue == "2,3")
        #expect(
            !remaining.covers(BrokerID(1)) && remaining.covers(BrokerID(2))
                && !remaining.covers(BrokerID(4)))
    }

    @Test func `a second confirmation does not extend the hold to brokers that are down`() {
        let remaining = DeletionHold(configValue: "2").confirmed(
            for: [BrokerID(2)], among: [BrokerID(1), BrokerID(2), BrokerID(3)])
        #expect(remaining.configValue == nil)
    }
}

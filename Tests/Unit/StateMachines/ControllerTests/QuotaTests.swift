import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Client quota changes")
struct QuotaTests {
    private let ann = QuotaEntity.Part(type: "user", name: "ann")
    private let everyClient = QuotaEntity.Part(type: "client-id", name: nil)
    private let address = QuotaEntity.Part(type: "ip", name: "10.0.0.1")

    private func alter(
        _ cluster: inout ControllerFixture, _ entity: [QuotaEntity.Part],
        _ limits: [(key: String, value: Double?)], only: Bool = false
    ) -> ErrorCode? {
        cluster.applyResult(
            cluster.controller.alterQuotas([QuotaAlteration(entity, limits)], validateOnly: only))[
                0]?.code
    }

    @Test func `client quotas can be set and removed`() {
        var cluster = ControllerFixture()
        let entity = QuotaEntity([ann, everyClient])
        let limits: [(key: String, value: Double?)] = [
            ("producer_byte_rate", 1024), ("request_percentage", 12.5),
        ]
        #expect(alter(&cluster, [everyClient, ann], limits, only: true) == nil)
        #expect(!cluster.image.hasQuotas)
        #expect(alter(&cluster, [everyClient, ann], limits) == nil)
        #expect(cluster.image.quotas[entity]?["producer_byte_rate"] == 1024)
        #expect(cluster.image.quotas[entity]?["request_percentage"] == 12.5)
        // Setting the same values again writes no record.
        let same = cluster.controller.alterQuotas(
            [QuotaAlteration([ann, everyClient], limits)], validateOnly: false)
        #expect(same.records.isEmpty)
        #expect(alter(&cluster, [ann, everyClient], limits.map { ($0.key, nil) }) == nil)
        #expect(!cluster.image.hasQuotas)
        // Removing a quota that does not exist succeeds.
        #expect(alter(&cluster, [ann], [("producer_byte_rate", nil)]) == nil)
    }

    @Test func `a byte rate quota may be the largest 64-bit integer`() {
        var cluster = ControllerFixture()
        #expect(alter(&cluster, [ann], [("producer_byte_rate", Double(Int64.max))]) == nil)
    }

    @Test func `an invalid quota change is rejected and has no effect`() {
        var cluster = ControllerFixture()
        let good: (key: String, value: Double?) = ("producer_byte_rate", 1)
        let cases: [([QuotaEntity.Part], [(key: String, value: Double?)])] = [
            ([], [good]),
            ([.init(type: "planet", name: "x")], [good]),
            ([.init(type: "user", name: "")], [good]),
            ([ann, ann], [good]),
            ([ann, address], [good]),
            ([ann], [("connection_creation_rate", 1)]),
            ([address], [good]),
            ([.init(type: "ip", name: "host.example")], [("connection_creation_rate", 1)]),
            ([.init(type: "ip", name: "10.0.0.256")], [("connection_creation_rate", 1)]),
            ([ann], [good, ("nonsense", 1)]),
            ([ann], [("producer_byte_rate", 0)]),
            ([ann], [("producer_byte_rate", 1.5)]),
            ([ann], [("producer_byte_rate", 0x1p64)]),
            ([address], [("connection_creation_rate", 0x1p31)]),
            ([ann], [("producer_byte_rate", .infinity)]),
            ([ann], [("producer_byte_rate", .nan)]),
            ([ann], [good, good]),
        ]
        for (entity, limits) in cases {
            #expect(alter(&cluster, entity, limits) == .invalidRequest)
        }
        #expect(!cluster.image.hasQuotas)
    }

    @Test func `a quota for a host name is rejected with the words that Kafka uses`() {
        var cluster = ControllerFixture()
        let host = QuotaAlteration(
            [.init(type: "ip", name: "host.example")], [("connection_creation_rate", 1)])
        let errors = cluster.applyResult(
            cluster.controller.alterQuotas([host], validateOnly: false))
        #expect(errors[0]?.message?.hasPrefix("host.example is not a valid IP") == true)
    }

    @Test func `a duplicated quota entity is rejected while the other entities are applied`() {
        var cluster = ControllerFixture()
        let twice = QuotaAlteration([ann], [("producer_byte_rate", 1)])
        let once = QuotaAlteration([address], [("connection_creation_rate", 1)])
        let errors = cluster.applyResult(
            cluster.controller.alterQuotas([twice, once, twice], validateOnly: false))
        #expect(errors.map { $0?.code } == [.invalidRequest, nil, .invalidRequest])
        #expect(cluster.image.quota(.connectionCreationRate, address: "10.0.0.1") == 1)
        #expect(cluster.image.quota(.connectionCreationRate, address: "10.0.0.2") == nil)
    }

    @Test func `a quota request with too many entities fails with POLICY_VIOLATION`() {
        var cluster = ControllerFixture()
        let many = (0...cluster.controller.recordsMax).map {
            QuotaAlteration([.init(type: "user", name: "\($0)")], [("producer_byte_rate", 1)])
        }
        let errors = cluster.applyResult(
            cluster.controller.alterQuotas(many, validateOnly: false))
        #expect(errors.count == many.count)
        #expect(errors.allSatisfy { $0?.code == .policyViolation })
        #expect(!cluster.image.hasQuotas)
    }

    @Test func `the quota of the most specific matching entity applies`() {
        var cluster = ControllerFixture()
        func user(_ name: Identifier?) -> QuotaEntity.Part { .init(type: "user", name: name) }
        func client(_ name: Identifier?) -> QuotaEntity.Part {
            .init(type: "client-id", name: name)
        }
        // The entities from least to most specific (KIP-55), each with the group that shares its quota.
        let order: [([QuotaEntity.Part], ClientQuotaGroup)] = [
            ([client(nil)], ClientQuotaGroup(user: nil, clientID: "c")),
            ([client("c")], ClientQuotaGroup(user: nil, clientID: "c")),
            ([user(nil)], ClientQuotaGroup(user: "ann", clientID: nil)),
            ([user(nil), client(nil)], ClientQuotaGroup(user: "ann", clientID: "c")),
            ([user(nil), client("c")], ClientQuotaGroup(user: "ann", clientID: "c")),
            ([user("ann")], ClientQuotaGroup(user: "ann", clientID: nil)),
            ([user("ann"), client(nil)], ClientQuotaGroup(user: "ann", clientID: "c")),
            ([user("ann"), client("c")], ClientQuotaGroup(user: "ann", clientID: "c")),
        ]
        for (index, (entity, share)) in order.enumerated() {
            let rate = Double(index + 1)
            #expect(alter(&cluster, entity, [("consumer_byte_rate", rate)]) == nil)
            let found = cluster.image.quota(.consumerByteRate, user: "ann", clientID: "c")
            #expect(found?.value == rate)
            #expect(found?.share == share)
        }
        #expect(cluster.image.quota(.producerByteRate, user: "ann", clientID: "c") == nil)
    }
}

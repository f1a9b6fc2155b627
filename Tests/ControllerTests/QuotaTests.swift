import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("A change of quotas")
struct QuotaTests {
    private let ann = QuotaEntity.Part(type: "user", name: "ann")
    private let everyClient = QuotaEntity.Part(type: "client-id", name: nil)
    private let address = QuotaEntity.Part(type: "ip", name: "10.0.0.1")

    private func alter(
        _ cluster: inout Cluster, _ entity: [QuotaEntity.Part],
        _ limits: [(key: String, value: Double?)], only: Bool = false
    ) -> ErrorCode? {
        cluster.take(
            cluster.controller.alterQuotas([QuotaAlteration(entity, limits)], validateOnly: only))[
                0]?.code
    }

    @Test func `sets and removes limits`() {
        var cluster = Cluster()
        let entity = QuotaEntity([ann, everyClient])
        let limits: [(key: String, value: Double?)] = [
            ("producer_byte_rate", 1024), ("request_percentage", 12.5),
        ]
        #expect(alter(&cluster, [everyClient, ann], limits, only: true) == nil)
        #expect(!cluster.image.hasQuotas)
        #expect(alter(&cluster, [everyClient, ann], limits) == nil)
        #expect(cluster.image.quotas[entity]?["producer_byte_rate"] == 1024)
        #expect(cluster.image.quotas[entity]?["request_percentage"] == 12.5)
        // What changes nothing writes nothing.
        let same = cluster.controller.alterQuotas(
            [QuotaAlteration([ann, everyClient], limits)], validateOnly: false)
        #expect(same.records.isEmpty)
        #expect(alter(&cluster, [ann, everyClient], limits.map { ($0.key, nil) }) == nil)
        #expect(!cluster.image.hasQuotas)
        // To remove what is not there is no mistake.
        #expect(alter(&cluster, [ann], [("producer_byte_rate", nil)]) == nil)
    }

    @Test func `is refused for what is wrong with it, and changes nothing`() {
        var cluster = Cluster()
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
            ([ann], [("producer_byte_rate", .infinity)]),
            ([ann], [("producer_byte_rate", .nan)]),
            ([ann], [good, good]),
        ]
        for (entity, limits) in cases {
            #expect(alter(&cluster, entity, limits) == .invalidRequest)
        }
        #expect(!cluster.image.hasQuotas)
    }

    @Test func `is refused where an entity stands twice, and made where it stands once`() {
        var cluster = Cluster()
        let twice = QuotaAlteration([ann], [("producer_byte_rate", 1)])
        let once = QuotaAlteration([address], [("connection_creation_rate", 1)])
        let errors = cluster.take(
            cluster.controller.alterQuotas([twice, once, twice], validateOnly: false))
        #expect(errors.map { $0?.code } == [.invalidRequest, nil, .invalidRequest])
        #expect(cluster.image.quota(.connectionCreationRate, address: "10.0.0.1") == 1)
        #expect(cluster.image.quota(.connectionCreationRate, address: "10.0.0.2") == nil)
    }

    @Test func `is refused among more than one operation may change`() {
        var cluster = Cluster()
        let many = (0...cluster.controller.recordsMax).map {
            QuotaAlteration([.init(type: "user", name: "\($0)")], [("producer_byte_rate", 1)])
        }
        let errors = cluster.take(
            cluster.controller.alterQuotas(many, validateOnly: false))
        #expect(errors.count == many.count)
        #expect(errors.allSatisfy { $0?.code == .policyViolation })
        #expect(!cluster.image.hasQuotas)
    }

    @Test func `holds for whom it names first`() {
        var cluster = Cluster()
        func user(_ name: Identifier?) -> QuotaEntity.Part { .init(type: "user", name: name) }
        func client(_ name: Identifier?) -> QuotaEntity.Part {
            .init(type: "client-id", name: name)
        }
        // From the farthest to the nearest (KIP-55), with who shares the limit.
        let order: [([QuotaEntity.Part], QuotaShare)] = [
            ([client(nil)], QuotaShare(user: nil, clientID: "c")),
            ([client("c")], QuotaShare(user: nil, clientID: "c")),
            ([user(nil)], QuotaShare(user: "ann", clientID: nil)),
            ([user(nil), client(nil)], QuotaShare(user: "ann", clientID: "c")),
            ([user(nil), client("c")], QuotaShare(user: "ann", clientID: "c")),
            ([user("ann")], QuotaShare(user: "ann", clientID: nil)),
            ([user("ann"), client(nil)], QuotaShare(user: "ann", clientID: "c")),
            ([user("ann"), client("c")], QuotaShare(user: "ann", clientID: "c")),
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

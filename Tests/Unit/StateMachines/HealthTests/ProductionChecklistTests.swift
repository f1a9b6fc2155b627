import Model
import Testing

@testable import Health

@Suite("The production checklist")
struct ProductionChecklistTests {
    private static let secureConfigs = [
        "listeners": "broker://:9092, CONTROLLER://:9093",
        "controller.listener.names": "CONTROLLER",
        "listener.security.protocol.map": "BROKER:SASL_SSL, controller:SSL",
        "listener.name.controller.ssl.client.auth": "required", "ssl.client.auth": "none",
        "authorizer.class.name": "StandardAuthorizer", "default.replication.factor": "3",
        "min.insync.replicas": "2",
    ]

    /// Returns the gaps of a cluster that meets every requirement until `change` modifies its health data.
    private func gaps(
        _ change: (inout ClusterHealthData, inout ProductionChecklistData) -> Void
    ) -> [String] {
        var (cluster, observed) = (ClusterHealthData.healthy, ProductionChecklistData())
        for (index, broker) in cluster.brokers.enumerated() {
            cluster.brokers[index].rack = Identifier("zone-\(index)")
            cluster[node: broker.id.rawValue].scrapeAge = .seconds(10)
            observed.configs[broker.id] = .described(Self.secureConfigs)
        }
        observed.backup = .running(url: "u", pointAge: .seconds(5), problem: nil)
        change(&cluster, &observed)
        return ProductionChecklist(cluster, observed).gaps.map {
            "\($0.requirement.rawValue) \($0.state.rawValue)"
        }
    }

    @Test func `a cluster that meets every requirement has no gaps`() {
        #expect(gaps { _, _ in } == [])
    }

    private static let weakConfigs: [(String, String, [String])] = [
        ("listener.security.protocol.map", "BROKER:SASL_PLAINTEXT,CONTROLLER:SSL", ["encryption"]),
        ("listener.security.protocol.map", "BROKER:SSL,CONTROLLER:SSL", ["authentication"]),
        ("listener.security.protocol.map", "BROKER:SASL_SSL", ["encryption", "authentication"]),
        ("controller.listener.names", "REMOTE", ["encryption"]),
        ("listener.name.controller.ssl.client.auth", "requested", ["authentication"]),
        ("authorizer.class.name", "", ["authorizer"]),
        ("allow.everyone.if.no.acl.found", "TRUE", ["authorizer"]),
        ("super.users", "User:admin; User:ANONYMOUS", ["authorizer"]),
        ("default.replication.factor", "2", ["replication"]),
        ("min.insync.replicas", "1", ["replication"]),
        ("unclean.leader.election.enable", "true", ["replication"]),
    ]

    @Test(arguments: weakConfigs)
    func `a weak config on a single broker makes the requirement missing`(
        name: String, value: String, requirements: [String]
    ) {
        var configs = Self.secureConfigs
        configs[name] = value
        let found = gaps { $1.configs[BrokerID(2)] = .described(configs) }
        #expect(found == requirements.map { $0 + " missing" })
    }

    @Test func `a broker whose configs are unknown makes the requirements on configs unverified`() {
        let expected = ["encryption", "authentication", "authorizer", "replication"].map {
            $0 + " unverified"
        }
        #expect(gaps { $1.configs[BrokerID(3)] = .failed(reason: "denied") } == expected)
        #expect(gaps { $1.configs[BrokerID(3)] = nil } == expected)
    }

    @Test func `the access control of a dedicated controller is unverified`() {
        let found = gaps { cluster, _ in cluster.brokers.removeLast() }
        #expect(
            found == [
                "authentication unverified", "authorizer unverified", "racks missing",
                "replication missing",
            ])
    }

    @Test func `every broker needs a rack, and two racks are too few`() {
        #expect(gaps { cluster, _ in cluster.brokers[0].rack = nil } == ["racks missing"])
        #expect(gaps { cluster, _ in cluster.brokers[0].rack = "zone-1" } == ["racks missing"])
    }

    @Test func `a backup is missing only if its own status shows a shortcoming`() {
        #expect(gaps { $1.backup = .notNamed } == ["backup unverified"])
        #expect(gaps { $1.backup = .failed(url: "u", reason: "timeout") } == ["backup unverified"])
        let deficient: [ProductionChecklistData.Backup] = [
            .running(url: "u", pointAge: nil, problem: nil),
            .running(url: "u", pointAge: .minutes(6), problem: nil),
            .running(url: "u", pointAge: .zero, problem: "An object is corrupt."),
        ]
        for backup in deficient { #expect(gaps { $1.backup = backup } == ["backup missing"]) }
    }

    @Test func `monitoring is missing if a node has not been scraped for five minutes`() {
        let expected = ["monitoring missing"]
        #expect(gaps { cluster, _ in cluster[node: 1].scrapeAge = .minutes(6) } == expected)
        #expect(gaps { cluster, _ in cluster[node: 1].scrapeAge = nil } == expected)
    }

    @Test func `monitoring is unverified for a node that has just started or that runs Kafka`() {
        let started = gaps { cluster, _ in
            cluster[node: 1].scrapeAge = nil
            cluster[node: 1].uptime = .seconds(10)
        }
        #expect(started == ["monitoring unverified"])
        #expect(gaps { cluster, _ in cluster[node: 1].isKafka = true } == started)
    }
}

import Configuration
import Metadata
import Model
import Testing

@testable import KafkaAPIs
@testable import ServerCore

@Suite("Client quotas")
struct ClientQuotaManagerTests {
    private let quotas = ClientQuotaManager()
    private let windows = QuotaWindows(BrokerSettings())

    private func at(_ milliseconds: Int64) -> Instant {
        Instant.zero + .seconds(100) + .milliseconds(milliseconds)
    }

    private func key(_ client: Identifier) -> ClientQuotaManager.Key {
        .init(limit: .producerByteRate, share: ClientQuotaGroup(user: nil, clientID: client))
    }

    private func take(_ bytes: Double, _ client: Identifier = "a", at time: Int64) -> Duration {
        quotas.record(bytes, of: key(client), limit: 1000, over: windows, at: at(time))
    }

    @Test func `a byte-rate quota allows a burst and throttles the excess`() {
        #expect(take(10_000, at: 0) == .zero)
        #expect(take(500, at: 0) == .milliseconds(500))
        #expect(take(500, at: 500) == .milliseconds(500))
        // Other clients are not throttled.
        #expect(take(10_000, "b", at: 500) == .zero)
        // Unused quota accumulates only up to the total length of the quota windows.
        #expect(take(10_001, at: 3_600_000) == .milliseconds(1))
    }

    @Test func `a client at twice its quota is throttled after half of the burst time`() {
        let throttleTimes = (0..<6).map { take(2_000, at: $0 * 1_000).inMilliseconds }
        #expect(throttleTimes == [0, 0, 0, 0, 0, 2_000])
    }

    @Test func `usage counts until its sample is older than all windows`() {
        #expect(take(100_000, at: 0) == .seconds(90))
        #expect(take(1, at: 10_999) > .seconds(89))
        #expect(take(1, at: 11_000) == .zero)
    }

    @Test(arguments: [1e-16, 1e-300, Double.leastNonzeroMagnitude])
    func `the throttle time for a tiny rate is capped at Int32.max milliseconds`(rate: Double) {
        let throttle = quotas.record(1, of: key("a"), limit: rate, over: windows, at: at(0))
        #expect(throttle == .milliseconds(Int32.max))
    }

    @Test func `the connection rate quota rejects connections above the rate`() {
        let address = ClientQuotaManager.Key(limit: .connectionCreationRate, address: "10.0.0.1")
        let twoWindows = QuotaWindows(BrokerSettings(fromFile: ["quota.window.num": "2"]))
        func mayConnect(_ time: Int64) -> Bool {
            quotas.tryRecordOne(of: address, limit: 2, over: twoWindows, at: at(time))
        }
        #expect(mayConnect(0) && mayConnect(0) && !mayConnect(0) && !mayConnect(400))
        // Rejected connections do not consume quota.
        #expect(mayConnect(500) && !mayConnect(500))
    }

    @Test func `an exceeded mutation quota rejects in strict mode and only throttles otherwise`() {
        func quota(isStrict: Bool, at time: Int64) -> ControllerMutationQuota? {
            ControllerMutationQuota(
                quotas, ClientQuotaGroup(user: "ann", clientID: nil), rate: 2, burstSeconds: 10,
                isStrict: isStrict, at: at(time))
        }
        let new = quota(isStrict: true, at: 0)
        // The last accepted mutation may exceed the quota. Otherwise a large topic could never be created.
        #expect(new.allows(15) && new.allows(9) && !new.allows(1))
        #expect(new.throttleTimeMs == 2_000)
        let old = quota(isStrict: false, at: 1_000)
        #expect(old.allows(2) && old.throttleTimeMs == 2_000)
        #expect(!quota(isStrict: true, at: 2_900).allows(1))
        #expect(quota(isStrict: true, at: 3_000).allows(1))
        let none: ControllerMutationQuota? = nil
        #expect(none.allows(.max) && none.throttleTimeMs == 0)
    }

    @Test func `max.connections.per.ip.overrides sets the connection limit of an address`() {
        let limit = ConnectionLimiter(
            BrokerSettings(fromFile: [
                "max.connections": "4", "max.connections.per.ip": "0",
                "max.connections.per.ip.overrides": "10.0.0.1:2",
            ]))
        #expect(!limit.admit("10.0.0.2"))
        #expect(limit.admit("10.0.0.1") && limit.admit("10.0.0.1") && !limit.admit("10.0.0.1"))
        limit.release("10.0.0.1")
        #expect(limit.admit("10.0.0.1"))
    }

    @Test func `connection limits exempt the controller and dedicated inter-broker listeners`()
        throws
    {
        func isLimited(_ name: String, _ kind: ListenerKind, _ settings: [String]) throws -> Bool {
            let node = try Node(on: ManualLoop(), settings)
            return node.configuration.limitsConnections(to: .init(name: name, kind: kind))
        }
        #expect(try isLimited("PLAINTEXT", .broker, []))
        #expect(try !isLimited("CONTROLLER", .controller, []))
        let two = [
            "listeners=PLAINTEXT://localhost:9092,INTERNAL://localhost:9094",
            "listener.security.protocol.map="
                + "PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name=INTERNAL",
        ]
        #expect(try isLimited("PLAINTEXT", .broker, two))
        #expect(try !isLimited("INTERNAL", .broker, two))
    }

    @Test func `the quota state of a client is removed once its samples have expired`() {
        for number in 0..<5_000 {
            _ = take(1, "client \(number)", at: Int64(number) * 20)
        }
        #expect(quotas.count <= 2 * ClientQuotaManager.evictionThreshold)
        #expect(take(10_001, "client 4999", at: 99_980) == .milliseconds(2))
    }
}

import InternalRecords
import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Feature level updates")
struct FeatureTests {
    private static let elr = FeatureName.eligibleLeaderReplicas
    private static let metadata = FeatureName.metadataVersion
    private let alone = QuorumMembership(kraftVersion: 1, voters: [100])

    private func update(
        _ cluster: inout ControllerFixture, _ updates: [FeatureUpdate], only: Bool = false,
        quorum: QuorumMembership? = nil
    ) -> String? {
        do {
            cluster.applyResult(
                try cluster.controller.updateFeatures(
                    updates, validateOnly: only, quorum: quorum ?? alone))
            return nil
        } catch {
            return error.code == .invalidUpdateVersion ? error.message : "\(error.code)"
        }
    }

    @Test func `a feature can be upgraded and downgraded, and an unchanged level writes no record`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1])
        #expect(update(&cluster, [FeatureUpdate(Self.elr, to: 1, .upgrade)], only: true) == nil)
        #expect(cluster.image.level(of: Self.elr) == 0)
        #expect(update(&cluster, [FeatureUpdate(Self.elr, to: 1, .upgrade)]) == nil)
        #expect(cluster.image.level(of: Self.elr) == 1)
        let written = cluster.log.count
        #expect(update(&cluster, [FeatureUpdate(Self.elr, to: 1, .upgrade)]) == nil)
        #expect(cluster.log.count == written)
        #expect(update(&cluster, [FeatureUpdate(Self.elr, to: 0, .safeDowngrade)]) == nil)
        #expect(cluster.image.level(of: Self.elr) == 0)
    }

    @Test func `one invalid feature update rejects the whole request`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1])
        #expect(
            update(
                &cluster,
                [
                    FeatureUpdate(Self.elr, to: 1, .upgrade),
                    FeatureUpdate("nonsense", to: 1, .upgrade),
                ])
                == "Invalid update version 1 for feature nonsense. Local controller 100 does not "
                + "support this feature.")
        #expect(cluster.image.level(of: Self.elr) == 0)
        #expect(
            update(
                &cluster,
                [
                    FeatureUpdate(Self.elr, to: 1, .upgrade),
                    FeatureUpdate(Self.elr, to: 0, .safeDowngrade),
                ]) == "INVALID_REQUEST")
    }

    @Test func `a feature update with the wrong upgrade type or an unsupported level is rejected`()
        throws
    {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([1])
        func rejection(_ level: Int16, _ kind: FeatureUpdate.Kind?) -> String? {
            update(&cluster, [FeatureUpdate(Self.elr, to: level, kind)])
        }
        let head = "Invalid update version"
        #expect(
            rejection(0, .upgrade)
                == "\(head) 0 for feature \(Self.elr). Can't downgrade the version of this feature "
                + "without setting the upgrade type to either safe or unsafe downgrade.")
        #expect(
            rejection(1, nil)
                == "\(head) 1 for feature \(Self.elr). The controller does not support the given "
                + "upgrade type.")
        #expect(
            rejection(-1, .upgrade)
                == "\(head) -1 for feature \(Self.elr). A feature version cannot be less than 0.")
        #expect(
            rejection(2, .upgrade)
                == "\(head) 2 for feature \(Self.elr). Local controller 100 only supports versions "
                + "0-1")
        #expect(rejection(0, .unsafeDowngrade) == nil)
        #expect(
            rejection(1, .safeDowngrade)
                == "\(head) 1 for feature \(Self.elr). Can't downgrade to a newer version.")
        #expect(
            update(&cluster, [FeatureUpdate(FeatureName.martlet, to: 1, .upgrade)])
                == "\(head) 1 for feature martlet. Local controller 100 does not support this "
                + "feature.")
    }

    @Test func `a feature upgrade is rejected unless every broker and voter supports the level`()
        throws
    {
        var cluster = ControllerFixture()
        var old = cluster.request(7)
        old.features.removeAll { $0.name == Self.elr }
        try cluster.register(old)
        let up = [FeatureUpdate(Self.elr, to: 1, .upgrade)]
        #expect(update(&cluster, up)?.hasSuffix("Broker 7 does not support this feature.") == true)
        cluster.applyResult(try cluster.controller.unregisterBroker(7))
        let three = QuorumMembership(kraftVersion: 1, voters: [102, 100, 101])
        #expect(
            update(&cluster, up, quorum: three)?.hasSuffix(
                "controller 101 has not registered, and may not support this feature") == true)
        for id in [101, 102] as [Int32] {
            let levels: ClosedRange<Int16> = id == 102 ? 0...0 : 0...1
            cluster.applyResult(
                try cluster.controller.registerController(
                    ControllerRegistration(
                        id: BrokerID(id), incarnationID: UUID(high: 1, low: 1), endpoints: [],
                        features: [
                            FeatureRange(Self.elr, levels), FeatureRange(Self.metadata, 7...30),
                        ])))
        }
        #expect(
            update(&cluster, up, quorum: three)?.hasSuffix(
                "Controller 102 only supports versions 0-0")
                == true)
    }

    @Test func `a metadata version downgrade is rejected if it could lose metadata`() throws {
        var cluster = ControllerFixture(metadataVersion: 29)
        try cluster.start([1])
        #expect(update(&cluster, [FeatureUpdate(Self.metadata, to: 26, .safeDowngrade)]) == nil)
        #expect(cluster.image.metadataVersion.level == 26)
        #expect(
            update(&cluster, [FeatureUpdate(Self.metadata, to: 22, .safeDowngrade)])
                == "Invalid metadata.version 22. Refusing to perform the requested downgrade "
                + "because it might delete metadata information.")
        #expect(
            update(&cluster, [FeatureUpdate(Self.metadata, to: 22, .unsafeDowngrade)])
                == "Invalid metadata.version 22. Unsafe metadata downgrade is not supported in "
                + "this version.")
        #expect(update(&cluster, [FeatureUpdate(Self.metadata, to: 30, .upgrade)]) == nil)
        #expect(
            update(&cluster, [FeatureUpdate(Self.metadata, to: 29, .safeDowngrade)])?
                .contains("might delete metadata") == true)
        #expect(
            update(&cluster, [FeatureUpdate(Self.metadata, to: 6, .unsafeDowngrade)])?
                .hasSuffix("Local controller 100 only supports versions 7-33") == true)
    }

    @Test
    func `a KRaft version upgrade is validated by the controller but writes no metadata record`()
        throws
    {
        var cluster = ControllerFixture()
        let name = FeatureName.kraftVersion
        #expect(update(&cluster, [FeatureUpdate(name, to: 1, .upgrade)]) == nil)
        #expect(
            update(&cluster, [FeatureUpdate(name, to: 0, .unsafeDowngrade)])
                == "Invalid update version 0 for feature kraft.version. Can't downgrade the version "
                + "of this feature.")
        let silent = QuorumMembership(
            kraftVersion: 0, voters: [100], upgradeRejectionReason: "100 is silent.")
        #expect(
            update(&cluster, [FeatureUpdate(name, to: 1, .upgrade)], quorum: silent)
                == "Invalid update version 1 for feature kraft.version. 100 is silent.")
        // The Raft layer writes the level, together with the voter set.
        let ready = QuorumMembership(kraftVersion: 0, voters: [100])
        let up = [FeatureUpdate(name, to: 1, .upgrade)]
        let decided = try cluster.controller.updateFeatures(
            up, validateOnly: false, quorum: ready)
        #expect(decided.records.isEmpty)
        #expect(decided.response == 1)
        let looked = try cluster.controller.updateFeatures(up, validateOnly: true, quorum: ready)
        #expect(looked.response == nil)
    }

    @Test func `enabling ELR is rejected until the metadata version supports it`() throws {
        var cluster = ControllerFixture(metadataVersion: 22)
        let up = FeatureUpdate(Self.elr, to: 1, .upgrade)
        #expect(
            update(&cluster, [up])?.hasSuffix(
                "could not be set to 1 because it depends on metadata.version level 23") == true)
        #expect(update(&cluster, [FeatureUpdate(Self.metadata, to: 23, .upgrade), up]) == nil)
        #expect(cluster.image.level(of: Self.elr) == 1)
    }
}

@Suite("Enabling and disabling ELR")
struct ELRFeatureToggleTests {
    private let alone = QuorumMembership(kraftVersion: 1, voters: [100])
    private let clusterDefault = ConfigResource(.broker, "")

    private func set(_ level: Int16, _ cluster: inout ControllerFixture) throws {
        let update = FeatureUpdate(
            FeatureName.eligibleLeaderReplicas, to: level, level > 0 ? .upgrade : .safeDowngrade)
        cluster.applyResult(
            try cluster.controller.updateFeatures([update], validateOnly: false, quorum: alone))
    }

    @Test func `enabling ELR makes min ISR a cluster-wide config that cannot be removed`() throws {
        var cluster = ControllerFixture(fileSettings: ["min.insync.replicas": "2"])
        try cluster.start([1])
        let own = ConfigAlteration(
            ConfigResource(.broker, "1"), [.init("min.insync.replicas", .set, "1")])
        cluster.applyResult(cluster.controller.alterConfigs([own], validateOnly: false))
        #expect(cluster.image.config("min.insync.replicas", of: own.resource) == "1")
        try set(1, &cluster)
        #expect(cluster.image.config("min.insync.replicas", of: clusterDefault) == "2")
        #expect(cluster.image.config("min.insync.replicas", of: own.resource) == nil)
        let removal = ConfigAlteration(clusterDefault, [.init("min.insync.replicas", .delete, nil)])
        let rejected = cluster.applyResult(
            cluster.controller.alterConfigs([removal], validateOnly: false))
        #expect(rejected[0].error?.code == .invalidConfig)
    }

    @Test func `a cluster bootstrapped with ELR gets a cluster-wide min ISR config`() {
        let cluster = ControllerFixture(fileSettings: ["min.insync.replicas": "2"], elr: true)
        #expect(cluster.image.config("min.insync.replicas", of: clusterDefault) == "2")
    }

    @Test func `disabling ELR clears the eligible replicas`() throws {
        var cluster = ControllerFixture(fileSettings: ["min.insync.replicas": "2"], elr: true)
        try cluster.start([1, 2])
        try cluster.create("t", [[1, 2]])
        try cluster.heartbeat(2, fence: true)
        #expect(cluster.partition("t")?.line == "leader 1 isr 1 elr 2")
        try set(0, &cluster)
        #expect(cluster.partition("t")?.line == "leader 1 isr 1")
    }

    /// The eligible replicas still have all committed records, and no other replica may lead.
    @Test func `disabling ELR keeps the eligible replicas of a partition with an empty ISR`() throws
    {
        var cluster = ControllerFixture(fileSettings: ["min.insync.replicas": "2"], elr: true)
        try cluster.start([1, 2])
        try cluster.create("t", [[1, 2]])
        try cluster.create("alone", [[1]])
        for broker in [2, 1] as [BrokerID] { try cluster.heartbeat(broker, fence: true) }
        // Broker 1 was the last leader and shuts down uncleanly.
        cluster.controller.connectionLost(by: 1, wasClosed: true, now: cluster.now)
        try cluster.register(cluster.request(1, incarnation: 2))
        #expect(cluster.partition("t")?.line == "leader -1 isr  elr 2")
        #expect(cluster.partition("alone")?.lastKnownELR == [1])
        try set(0, &cluster)
        try cluster.heartbeat(1)
        #expect(cluster.partition("t")?.line == "leader -1 isr  elr 2")
        #expect(cluster.partition("alone")?.line == "leader 1 isr 1")
        try cluster.heartbeat(2)
        #expect(cluster.partition("t")?.line == "leader 2 isr 2")
        #expect(cluster.partition("t")?.lastKnownELR == [])
        // With ELR disabled, the last member stays in the ISR.
        try cluster.heartbeat(2, fence: true)
        #expect(cluster.partition("t")?.line == "leader -1 isr 2")
        #expect(cluster.violations == [])
    }
}

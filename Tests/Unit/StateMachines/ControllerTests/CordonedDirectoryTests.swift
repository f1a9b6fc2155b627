import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Cordoned log directories")
struct CordonedDirectoryTests {
    /// Reports the directories with the given numbers as cordoned in a heartbeat of broker 2.
    private func cordon(_ numbers: [UInt64], in cluster: inout ControllerFixture) throws {
        let epoch = try #require(cluster.image.broker(2)?.epoch)
        let heartbeat = BrokerHeartbeat(
            broker: 2, epoch: epoch, metadataOffset: cluster.nextOffset - 1,
            cordonedDirectories: numbers.map { ControllerFixture.directory(2, $0) })
        _ = cluster.applyResult(try cluster.controller.heartbeat(heartbeat, now: cluster.now))
    }

    private func set(_ value: String, isForwarded: Bool, in cluster: inout ControllerFixture)
        -> ErrorCode?
    {
        let alteration = ConfigAlteration(
            ConfigResource(.broker, "1"), [.init("cordoned.log.dirs", .set, value)])
        let result = cluster.controller.alterConfigs(
            [alteration], validateOnly: false, isForwarded: isForwarded)
        return cluster.applyResult(result)[0].error?.code
    }

    @Test
    func `a manual assignment is rejected only while all directories of a broker are cordoned`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1])
        try cluster.register(cluster.request(2, directories: 2))
        try cordon([0], in: &cluster)
        try cluster.create("some", [[1, 2]])
        try cordon([0, 1], in: &cluster)
        #expect(rejection { try cluster.create("all", [[1, 2]]) } == .invalidReplicaAssignment)
        try cordon([], in: &cluster)
        try cluster.create("none", [[1, 2]])
    }

    @Test func `a request that bypasses the broker can only remove cordoned directories`() throws {
        var cluster = ControllerFixture()
        try cluster.start([1])
        #expect(set("/a", isForwarded: false, in: &cluster) == .invalidConfig)
        #expect(set("/a,/b", isForwarded: true, in: &cluster) == nil)
        #expect(set("/a,/c", isForwarded: false, in: &cluster) == .invalidConfig)
        #expect(set("/b", isForwarded: false, in: &cluster) == nil)
        #expect(cluster.image.config("cordoned.log.dirs", of: ConfigResource(.broker, "1")) == "/b")
    }

    @Test func `directories cannot be cordoned before metadata version 30`() throws {
        var cluster = ControllerFixture(metadataVersion: 29)
        try cluster.start([1])
        #expect(set("/a", isForwarded: true, in: &cluster) == .invalidConfig)
    }
}

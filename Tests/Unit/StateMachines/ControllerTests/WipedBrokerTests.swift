import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Brokers that are known to have lost their disks")
struct WipedBrokerTests {
    @Test func `the intact replica stays eligible although it registers before the wiped replicas`()
        throws
    {
        var cluster = ControllerFixture(elr: true)
        try cluster.start([1, 2, 3])
        try cluster.create("t", [[2, 3, 1]])
        cluster.applyResult(cluster.controller.fenceWipedBrokers([2, 3, 99]))
        #expect(cluster.partition("t")?.line == "leader 1 isr 1")
        let epoch = try #require(cluster.image.broker(1)?.epoch)
        cluster.controller.connectionLost(by: 1, wasClosed: true, now: cluster.now)
        try cluster.register(cluster.request(1, incarnation: 2, previousEpoch: epoch))
        #expect(cluster.partition("t")?.line == "leader -1 isr  elr 1")
        #expect(cluster.violations == [])
    }
}

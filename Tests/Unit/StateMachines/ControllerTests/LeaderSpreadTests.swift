import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Spreading the leaderships of a failed broker")
struct LeaderSpreadTests {
    private func leaders(in fixture: ControllerFixture, count: Int32) -> [Int32?] {
        (0..<count).map { fixture.partition("t", $0)?.leader?.rawValue }
    }

    @Test(arguments: [false, true])
    func `the other replicas take turns although every assignment has the same order`(
        isControlledShutdown: Bool
    ) throws {
        var fixture = ControllerFixture(elr: true)
        try fixture.start([1, 2, 3, 4])
        try fixture.create("t", Array(repeating: [1, 2, 3, 4], count: 6))
        try fixture.heartbeat(1, fence: !isControlledShutdown, shutdown: isControlledShutdown)
        #expect(leaders(in: fixture, count: 6) == [2, 3, 4, 2, 3, 4])
    }

    @Test func `a preferred replica that is in sync takes all its partitions back`() throws {
        var fixture = ControllerFixture(elr: true)
        try fixture.start([1, 2, 3])
        try fixture.create("t", Array(repeating: [1, 2, 3], count: 4))
        try fixture.heartbeat(1, fence: true)
        try fixture.heartbeat(1)
        for number in Int32(0)..<4 { try fixture.alter("t", number, isr: [1, 2, 3]) }
        try fixture.heartbeat(2, fence: true)
        #expect(leaders(in: fixture, count: 4) == [1, 3, 1, 3])
    }
}

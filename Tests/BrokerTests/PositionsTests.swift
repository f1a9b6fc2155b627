import Testing

@testable import Broker

@Suite("Positions")
struct PositionsTests {
    @Test func `number keys by their first coming, however their runs are mixed`() {
        var positions = Positions<Character>()
        #expect("aabbacbcca".map { positions.position(of: $0) } == [0, 0, 1, 1, 0, 2, 1, 2, 2, 0])
    }
}

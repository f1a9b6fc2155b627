import Testing

@testable import ServerCore

@Suite("Positions")
struct PositionsTests {
    @Test func `keys are numbered in order of first appearance, even when interleaved`() {
        var positions = KeyIndexer<Character>()
        #expect("aabbacbcca".map { positions.position(of: $0) } == [0, 0, 1, 1, 0, 2, 1, 2, 2, 0])
    }
}

import Testing

@testable import ServerCore

@Suite("KeyIndexer")
struct PositionsTests {
    @Test func `the key indexer numbers keys in order of first appearance, even when interleaved`()
    {
        var positions = KeyIndexer<Character>()
        #expect("aabbacbcca".map { positions.position(of: $0) } == [0, 0, 1, 1, 0, 2, 1, 2, 2, 0])
    }
}

import Bytes
import Testing

@Suite("The pool of buffers")
struct BufferPoolTests {
    private let pool = BufferPool(buffersMax: 8, freeBuffersMax: 2)

    @Test func `a copy has the bytes of its source in pieces of the requested size`() {
        let pieces = pool.copy(SharedBytes(utf8: "abcdefgh"), inPiecesOf: 3)
        #expect(pieces.map(\.utf8) == ["abc", "def", "gh"])
        #expect(pool.copy(.empty, inPiecesOf: 3).isEmpty)
    }

    @Test func `a later copy reuses free buffers and does not overwrite a slice that is in use`() {
        let kept = pool.copy(SharedBytes(utf8: "abcdef"), inPiecesOf: 2)[1][0..<1]
        let later = pool.copy(SharedBytes(utf8: "uvwxyz"), inPiecesOf: 2)
        #expect(pool.count == 4)
        #expect(kept.utf8 == "c")
        #expect(later.map(\.utf8) == ["uv", "wx", "yz"])
    }
}

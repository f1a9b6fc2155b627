import Bytes
import Testing

@Suite("FNV1a")
struct FNV1aTests {
    @Test func `the hash matches the published test vectors`() {
        let hashes = ["", "a", "foobar"].map { FNV1a(of: $0.utf8).value }
        #expect(hashes == [0xcbf2_9ce4_8422_2325, 0xaf63_dc4c_8601_ec8c, 0x8594_4171_f739_67e8])
    }
}

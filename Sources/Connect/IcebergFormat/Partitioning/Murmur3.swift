/// The 32-bit x86 variant of MurmurHash3 with the seed 0, which the bucket transform uses.
enum Murmur3 {
    static func hash(_ bytes: [UInt8]) -> Int32 {
        var state: UInt32 = 0
        var word: UInt32 = 0
        for (index, byte) in bytes.enumerated() {
            word |= UInt32(byte) << (8 * (index % 4))
            guard index % 4 == 3 else { continue }
            state = rotated(state ^ scrambled(word), by: 13) &* 5 &+ 0xe654_6b64
            word = 0
        }
        state ^= scrambled(word) ^ UInt32(truncatingIfNeeded: bytes.count)
        state = (state ^ state >> 16) &* 0x85eb_ca6b
        state = (state ^ state >> 13) &* 0xc2b2_ae35
        return Int32(bitPattern: state ^ state >> 16)
    }

    private static func scrambled(_ word: UInt32) -> UInt32 {
        rotated(word &* 0xcc9e_2d51, by: 15) &* 0x1b87_3593
    }

    private static func rotated(_ word: UInt32, by count: UInt32) -> UInt32 {
        word << count | word >> (32 - count)
    }
}

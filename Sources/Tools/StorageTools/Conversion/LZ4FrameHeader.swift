internal import Bytes

/// The header of an LZ4 frame: a magic number of four bytes, a descriptor, and a checksum byte.
enum LZ4FrameHeader {
    private static let descriptorStart = 4
    private static let contentSizeFlag: UInt8 = 8
    private static let primes: [UInt32] = [
        2_654_435_761, 2_246_822_519, 3_266_489_917, 668_265_263, 374_761_393,
    ]

    /// Returns a copy of `frame` with the header checksum that the LZ4 library expects. In message format v0, Kafka
    /// wrote a wrong checksum, and ignores that byte when it reads (KIP-57). The message's CRC covers the frame.
    static func correctingChecksum(_ frame: SharedBytes) -> SharedBytes {
        guard frame.count > descriptorStart else { return frame }
        let end = descriptorStart + (frame[descriptorStart] & contentSizeFlag == 0 ? 2 : 10)
        guard frame.count > end else { return frame }
        let checksum = UInt8(truncatingIfNeeded: xxHash32(frame[descriptorStart..<end]) >> 8)
        return SharedBytes(joining: [frame[0..<end], [checksum], frame.suffix(from: end + 1)])
    }

    /// Returns the XXH32 hash, with the seed 0, of fewer than 16 bytes.
    private static func xxHash32(_ bytes: SharedBytes) -> UInt32 {
        func rotated(_ value: UInt32, by count: UInt32) -> UInt32 {
            value << count | value >> (32 - count)
        }
        var hash = primes[4] &+ UInt32(bytes.count)
        let wordsEnd = bytes.count / 4 * 4
        for index in stride(from: 0, to: wordsEnd, by: 4) {
            let word = bytes.integer(at: index, as: UInt32.self).byteSwapped
            hash = rotated(hash &+ word &* primes[2], by: 17) &* primes[3]
        }
        for index in wordsEnd..<bytes.count {
            hash = rotated(hash &+ UInt32(bytes[index]) &* primes[4], by: 11) &* primes[0]
        }
        hash = (hash ^ hash >> 15) &* primes[1]
        hash = (hash ^ hash >> 13) &* primes[2]
        return hash ^ hash >> 16
    }
}

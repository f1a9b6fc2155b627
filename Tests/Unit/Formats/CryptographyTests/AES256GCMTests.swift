import Bytes
import Cryptography
import Testing

@Suite struct AES256GCMTests {
    private let zeros = SharedBytes([UInt8](repeating: 0, count: 32))

    /// Test cases 13 and 14 of McGrew and Viega, "The Galois/Counter Mode of Operation".
    @Test(arguments: [
        (0, "530f8afbc74536b9a963b4f1c4cb738b"),
        (16, "cea7403d4d606b6e074ec5d3baf39d18d0d1c8a799996bf0265b98b5d48ab919"),
    ])
    func `sealing reproduces the published test vectors`(size: Int, expected: String) throws {
        let cipher = try #require(AES256GCM(key: zeros))
        let sealed = try cipher.seal(zeros[0..<size], nonce: zeros[0..<12], associatedData: .empty)
        let digits = sealed.array.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
        #expect(digits == String(repeating: "00", count: 12) + expected)
        #expect(cipher.open(sealed, associatedData: .empty) == zeros[0..<size])
    }

    @Test func `a changed or truncated message, or other associated data, cannot be opened`() throws
    {
        let cipher = try #require(AES256GCM(key: zeros))
        let sealed = try cipher.seal([1, 2, 3], nonce: zeros[0..<12], associatedData: [9])
        #expect(cipher.open(sealed, associatedData: [9]) == [1, 2, 3])
        #expect(cipher.open(sealed, associatedData: [8]) == nil)
        for index in 0..<sealed.count {
            var changed = sealed.array
            changed[index] ^= 1
            #expect(cipher.open(SharedBytes(changed), associatedData: [9]) == nil)
            #expect(cipher.open(sealed[0..<index], associatedData: [9]) == nil)
        }
    }
}

internal import Bytes
internal import Cryptography
internal import ObjectAccess
internal import Ports

/// The data key and the associated data with which all chunks and indexes of one segment are encrypted.
struct SegmentCipher: Sendable {
    private static let associatedDataSize = 32

    let dataKey: SharedBytes
    let associatedData: SharedBytes
    private let cipher: AES256GCM

    /// Returns nil unless the data key has 256 bits.
    init?(dataKey: SharedBytes, associatedData: SharedBytes) {
        guard let cipher = AES256GCM(key: dataKey) else { return nil }
        (self.dataKey, self.associatedData, self.cipher) = (dataKey, associatedData, cipher)
    }

    static func random(using entropy: any RandomSource) -> SegmentCipher {
        guard
            let cipher = SegmentCipher(
                dataKey: entropy.bytes(count: AES256GCM.keySize),
                associatedData: entropy.bytes(count: associatedDataSize))
        else { preconditionFailure("a generated data key has the wrong size") }
        return cipher
    }

    func encrypt(_ bytes: SharedBytes, entropy: any RandomSource) throws(CryptographyError)
        -> SharedBytes
    {
        try cipher.seal(
            bytes, nonce: entropy.bytes(count: AES256GCM.nonceSize), associatedData: associatedData)
    }

    func decrypt(_ bytes: SharedBytes) throws(MalformedData) -> SharedBytes {
        guard let plaintext = cipher.open(bytes, associatedData: associatedData) else {
            throw MalformedData("its encrypted bytes do not match their authentication tag")
        }
        return plaintext
    }
}

public import Bytes
internal import COpenSSL

/// Authenticated encryption with AES-256 in Galois/Counter Mode (NIST SP 800-38D).
///
/// A sealed message consists of the 12-byte nonce, the ciphertext and the 16-byte tag.
public struct AES256GCM: Sendable {
    /// The size of a key in bytes.
    public static let keySize = 32
    /// The size of a nonce in bytes.
    public static let nonceSize = 12
    /// The number of bytes by which a sealed message is longer than its plaintext.
    public static let overhead = nonceSize + tagSize
    private static let tagSize = 16

    private let key: SharedBytes

    /// Returns nil unless `key` has `keySize` bytes.
    public init?(key: SharedBytes) {
        guard key.count == Self.keySize else { return nil }
        self.key = key
    }

    /// Encrypts `plaintext`, which must be shorter than 2 GiB, and authenticates it together with `associatedData`.
    ///
    /// - Parameter nonce: `nonceSize` bytes. A nonce must never be used twice with the same key.
    public func seal(_ plaintext: SharedBytes, nonce: SharedBytes, associatedData: SharedBytes)
        throws(CryptographyError) -> SharedBytes
    {
        precondition(nonce.count == Self.nonceSize, "a GCM nonce must have 12 bytes")
        let storage = ByteStorage(capacity: plaintext.count + Self.overhead)
        let output = unsafe storage.unsafeMutableBytes
        var tag = [UInt8](repeating: 0, count: Self.tagSize)
        // SAFETY: the nonce, the ciphertext and the tag fill the buffer exactly, and the buffer is not shared yet.
        let isSealed = unsafe run(
            isEncrypting: true, on: (nonce, associatedData, plaintext), tag: &tag,
            into: UnsafeMutableRawBufferPointer(rebasing: output[Self.nonceSize...]))
        guard isSealed else { throw CryptographyError(operation: "AES-256-GCM") }
        unsafe output.copyBytes(from: nonce.array)
        unsafe UnsafeMutableRawBufferPointer(rebasing: output.suffix(Self.tagSize))
            .copyBytes(from: tag)
        return SharedBytes(storage, 0..<storage.capacity)
    }

    /// Decrypts a sealed message. Returns nil if the key or the associated data is wrong, or the message is corrupt.
    public func open(_ sealed: SharedBytes, associatedData: SharedBytes) -> SharedBytes? {
        guard sealed.count >= Self.overhead else { return nil }
        let tagStart = sealed.count - Self.tagSize
        let (nonce, ciphertext) = (sealed[0..<Self.nonceSize], sealed[Self.nonceSize..<tagStart])
        var tag = sealed.suffix(from: tagStart).array
        let storage = ByteStorage(capacity: ciphertext.count)
        // SAFETY: the buffer is as long as the ciphertext, and is not shared yet.
        let isAuthentic = unsafe run(
            isEncrypting: false, on: (nonce, associatedData, ciphertext), tag: &tag,
            into: storage.unsafeMutableBytes)
        return isAuthentic ? SharedBytes(storage, 0..<ciphertext.count) : nil
    }

    /// Runs the cipher, which writes as many bytes to `output` as the text has. Encryption stores the tag in `tag`, and
    /// decryption verifies `tag`. Returns false if OpenSSL fails or the tag is wrong.
    private func run(
        isEncrypting: Bool,
        on input: (nonce: SharedBytes, associated: SharedBytes, text: SharedBytes),
        tag: inout [UInt8], into output: UnsafeMutableRawBufferPointer
    ) -> Bool {
        // A failure leaves entries in the thread's error queue, which a later TLS call would report as its own error.
        defer { ERR_clear_error() }
        guard let context = unsafe EVP_CIPHER_CTX_new() else { return false }
        defer { unsafe EVP_CIPHER_CTX_free(context) }
        let target = unsafe output.baseAddress?.assumingMemoryBound(to: UInt8.self)
        var written: Int32 = 0
        func update(_ bytes: SharedBytes, isAssociated: Bool) -> Bool {
            guard let count = Int32(exactly: bytes.count) else { return false }
            guard count > 0 else { return true }
            // SAFETY: OpenSSL reads `count` bytes. It writes `count` bytes unless the target is nil.
            return unsafe bytes.withUnsafeBytes { source in
                unsafe EVP_CipherUpdate(
                    context, isAssociated ? nil : target, &written,
                    source.bindMemory(to: UInt8.self).baseAddress, count) == 1
            }
        }
        func exchangeTag(_ command: Int32) -> Bool {
            unsafe EVP_CIPHER_CTX_ctrl(context, command, Int32(Self.tagSize), &tag) == 1
        }
        let direction: Int32 = isEncrypting ? 1 : 0
        guard
            unsafe EVP_CipherInit_ex(
                context, EVP_aes_256_gcm(), nil, key.array, input.nonce.array, direction) == 1,
            update(input.associated, isAssociated: true), update(input.text, isAssociated: false),
            isEncrypting || exchangeTag(EVP_CTRL_AEAD_SET_TAG),
            // GCM is a stream mode, so the final step writes no bytes.
            unsafe EVP_CipherFinal_ex(context, target, &written) == 1
        else { return false }
        return !isEncrypting || exchangeTag(EVP_CTRL_AEAD_GET_TAG)
    }
}

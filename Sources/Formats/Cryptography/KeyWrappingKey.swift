public import Bytes
internal import COpenSSL

/// An RSA key that encrypts or decrypts data keys with OAEP (RFC 8017), using SHA3-512 as the digest and in MGF1.
@safe public final class KeyWrappingKey: @unchecked Sendable {
    // SAFETY: this object owns the key and never changes it. OpenSSL lets several threads use such a key.
    private let key: OpaquePointer

    /// Reads a public key in PEM format (`BEGIN PUBLIC KEY`). Returns nil if the text is not an RSA public key.
    public convenience init?(publicPEM pem: SharedBytes) {
        // SAFETY: the memory stream reads at most `pem.count` bytes, and is freed before the pointer becomes invalid.
        let key = unsafe pem.withUnsafeBytes { bytes -> OpaquePointer? in
            guard
                let stream = unsafe BIO_new_mem_buf(bytes.baseAddress, Int32(clamping: bytes.count))
            else { return nil }
            defer { unsafe BIO_free(stream) }
            return unsafe PEM_read_bio_PUBKEY(stream, nil, { _, _, _, _ in -1 }, nil)
        }
        unsafe self.init(adopting: key)
    }

    /// Reads a private key in PEM format. Returns nil if the text is not an RSA private key without a passphrase.
    public convenience init?(privatePEM pem: SharedBytes) {
        unsafe self.init(adopting: SigningKey.key(pem: pem, passphrase: ""))
    }

    private init?(adopting key: OpaquePointer?) {
        // A failure leaves entries in the thread's error queue, which a later TLS call would report as its own error.
        ERR_clear_error()
        guard let key = unsafe key else { return nil }
        guard unsafe EVP_PKEY_get_base_id(key) == NID_rsaEncryption else {
            unsafe EVP_PKEY_free(key)
            return nil
        }
        unsafe self.key = key
    }

    deinit { unsafe EVP_PKEY_free(key) }

    /// Encrypts a data key. Returns nil if the RSA key is too short for it. A key of 2,048 bits holds 126 bytes.
    public func wrap(_ dataKey: SharedBytes) -> SharedBytes? { run(isWrapping: true, on: dataKey) }

    /// Decrypts a data key. Returns nil if this key is not the matching private key, or if `wrapped` is corrupt.
    public func unwrap(_ wrapped: SharedBytes) -> SharedBytes? {
        run(isWrapping: false, on: wrapped)
    }

    private func run(isWrapping: Bool, on input: SharedBytes) -> SharedBytes? {
        defer { ERR_clear_error() }
        guard let context = unsafe EVP_PKEY_CTX_new(key, nil) else { return nil }
        defer { unsafe EVP_PKEY_CTX_free(context) }
        let status =
            unsafe isWrapping ? EVP_PKEY_encrypt_init(context) : EVP_PKEY_decrypt_init(context)
        guard status == 1,
            unsafe EVP_PKEY_CTX_set_rsa_padding(context, RSA_PKCS1_OAEP_PADDING) == 1,
            unsafe EVP_PKEY_CTX_set_rsa_oaep_md(context, EVP_sha3_512()) == 1,
            unsafe EVP_PKEY_CTX_set_rsa_mgf1_md(context, EVP_sha3_512()) == 1
        else { return nil }
        var count = Int(unsafe EVP_PKEY_get_size(key))
        var output = [UInt8](repeating: 0, count: count)
        // SAFETY: both buffers are valid for the counts passed with them, for the duration of the call.
        let result =
            unsafe isWrapping
            ? EVP_PKEY_encrypt(context, &output, &count, input.array, input.count)
            : EVP_PKEY_decrypt(context, &output, &count, input.array, input.count)
        return result == 1 ? SharedBytes(output.prefix(count)) : nil
    }
}

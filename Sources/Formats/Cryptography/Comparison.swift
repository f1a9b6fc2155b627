public import Bytes
internal import COpenSSL

extension SharedBytes {
    /// Compares two byte sequences in constant time. The timing reveals a difference in length, but not where the
    /// contents differ.
    public func constantTimeEquals(_ other: SharedBytes) -> Bool {
        guard count == other.count else { return false }
        // SAFETY: both buffers hold `count` bytes for the duration of the call.
        return unsafe withUnsafeBytes { own in
            unsafe other.withUnsafeBytes { theirs in
                unsafe CRYPTO_memcmp(own.baseAddress, theirs.baseAddress, own.count) == 0
            }
        }
    }
}

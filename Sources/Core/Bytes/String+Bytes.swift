#if canImport(Glibc)
internal import Glibc
#else
internal import Darwin
#endif

/// Comparison and hashing by UTF-8 bytes. The operators of `String` use Unicode canonical equivalence instead.
extension String {
    /// Compares the UTF-8 bytes of two strings lexicographically.
    ///
    /// - Returns: A negative number if this string sorts first, zero if the bytes are equal, and a
    ///   positive number otherwise.
    public func compareBytes(to other: String) -> Int {
        // `withUTF8` needs a mutable copy of each string, which nearly doubles the cost of a comparison.
        // SAFETY: neither buffer escapes from its closure.
        let result = unsafe utf8.withContiguousStorageIfAvailable { left in
            unsafe other.utf8.withContiguousStorageIfAvailable { right in
                let shared = Swift.min(left.count, right.count)
                // SAFETY: both buffers hold at least `shared` bytes and live until the closures return.
                let order =
                    unsafe shared == 0 ? 0 : memcmp(left.baseAddress!, right.baseAddress!, shared)
                return order == 0 ? left.count - right.count : Int(order)
            }
        }
        if case let order?? = result { return order }
        // Only a string that is bridged from Objective-C has no contiguous bytes.
        return utf8.lexicographicallyPrecedes(other.utf8)
            ? -1 : utf8.elementsEqual(other.utf8) ? 0 : 1
    }

    /// Feeds the UTF-8 bytes of this string and their count into `hasher`.
    public func hashBytes(into hasher: inout Hasher) {
        var text = self
        text.withUTF8 { bytes in
            // SAFETY: the buffer lives until the closure returns.
            unsafe hasher.combine(bytes: UnsafeRawBufferPointer(bytes))
            hasher.combine(bytes.count)
        }
    }
}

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
                unsafe Self.compare(UnsafeRawBufferPointer(left), UnsafeRawBufferPointer(right))
            }
        }
        if case let order?? = result { return order }
        // Only a string that is bridged from Objective-C has no contiguous bytes.
        return utf8.lexicographicallyPrecedes(other.utf8)
            ? -1 : utf8.elementsEqual(other.utf8) ? 0 : 1
    }

    /// Compares eight bytes at a time. For the short names of topics and groups, `memcmp` takes several times as long.
    private static func compare(_ left: UnsafeRawBufferPointer, _ right: UnsafeRawBufferPointer)
        -> Int
    {
        let shared = Swift.min(left.count, right.count)
        var index = 0
        // SAFETY: both buffers hold at least `shared` bytes.
        while index + 8 <= shared,
            unsafe left.loadUnaligned(fromByteOffset: index, as: UInt64.self)
                == right.loadUnaligned(fromByteOffset: index, as: UInt64.self)
        {
            index += 8
        }
        while index < shared, unsafe left[index] == right[index] { index += 1 }
        return unsafe index < shared
            ? Int(left[index]) - Int(right[index]) : left.count - right.count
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

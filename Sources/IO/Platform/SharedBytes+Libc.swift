public import Bytes
internal import Glibc

extension SharedBytes {
    /// Returns the index of the first `byte` at or after the index `start`, or nil if there is none.
    public func indexOfByte(_ byte: UInt8, from start: Int) -> Int? {
        precondition(start >= 0 && start <= count, "the start is out of bounds")
        // SAFETY: `memchr` reads only the bytes from `start` to the end of the slice.
        return unsafe withUnsafeBytes { bytes in
            guard let base = bytes.baseAddress,
                let found = unsafe memchr(base + start, Int32(byte), bytes.count - start)
            else { return nil }
            return unsafe UnsafeRawPointer(found) - base
        }
    }

    /// Appends the bytes to `array` without an intermediate copy.
    public func appendBytes(to array: inout [UInt8]) {
        // SAFETY: the pointer is used only during the call.
        unsafe withUnsafeBytes { unsafe array.append(contentsOf: $0.bindMemory(to: UInt8.self)) }
    }
}

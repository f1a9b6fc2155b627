/// The 64-bit FNV-1a hash function. Unlike `Hasher`, it returns the same value in every process, so the value may be
/// stored. It is not a cryptographic hash.
public struct FNV1a: Sendable {
    /// The hash of all input that was passed to `combine` so far.
    public var value: UInt64

    /// Creates a hash that starts with `seed`. The default is the standard offset basis.
    @inlinable public init(seed: UInt64 = 0xcbf2_9ce4_8422_2325) { value = seed }

    /// Creates the hash of `bytes`.
    @inlinable public init(of bytes: some Sequence<UInt8>) {
        self.init()
        combine(bytes: bytes)
    }

    /// Adds a 64-bit value to the input. The result differs from adding the eight bytes of that value one by one.
    @inlinable public mutating func combine(_ word: UInt64) {
        value = (value ^ word) &* 0x100_0000_01b3
    }

    /// Adds `bytes` to the input, as the standard FNV-1a function does.
    @inlinable public mutating func combine(bytes: some Sequence<UInt8>) {
        for byte in bytes { combine(UInt64(byte)) }
    }
}

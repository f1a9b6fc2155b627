extension ByteWriter {
    /// Returns the encoded size of `value` as an unsigned varint, in bytes.
    @inlinable
    public static func sizeOfUnsignedVarint(_ value: UInt32) -> Int {
        max(1, (38 - value.leadingZeroBitCount) / 7)
    }

    /// Returns the encoded size of `value` as a zigzag varint, in bytes.
    @inlinable
    public static func sizeOfVarint(_ value: Int32) -> Int {
        sizeOfUnsignedVarint(UInt32(bitPattern: (value << 1) ^ (value >> 31)))
    }

    /// Returns the encoded size of `value` as a zigzag varlong, in bytes.
    @inlinable
    public static func sizeOfVarlong(_ value: Int64) -> Int {
        let raw = UInt64(bitPattern: (value << 1) ^ (value >> 63))
        return max(1, (70 - raw.leadingZeroBitCount) / 7)
    }
}

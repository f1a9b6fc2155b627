internal import Bytes

/// Parquet's hybrid of run-length encoding and bit-packing, which stores levels and dictionary indexes.
enum HybridEncoding {
    /// The number of values in a bit-packed group, which is also the length of the shortest run.
    private static let groupSize = 8

    /// Returns the number of bits that the values from 0 to `maximum` need.
    static func bitWidth(for maximum: Int) -> Int { Int.bitWidth - maximum.leadingZeroBitCount }

    /// Encodes `values`, each of which must fit in `bitWidth` bits.
    static func encode(_ values: [some UnsignedInteger], bitWidth: Int) -> SharedBytes {
        var writer = ByteWriter()
        // The values from `packedStart` up to `index` belong to no run, and have not been written yet.
        var (packedStart, index) = (0, 0)
        while index < values.count {
            var runEnd = index + 1
            while runEnd < values.count, values[runEnd] == values[index] { runEnd += 1 }
            // A run must start at a group boundary, because only the final bit-packed group may be incomplete.
            guard runEnd - index >= groupSize else {
                index = min(index + groupSize, values.count)
                continue
            }
            writeBitPackedGroups(values[packedStart..<index], bitWidth: bitWidth, to: &writer)
            writer.unsignedVarlong(UInt64(runEnd - index) << 1)
            for byte in 0..<(bitWidth + 7) / 8 {
                writer.integer(UInt8(truncatingIfNeeded: values[index] >> (8 * byte)))
            }
            (packedStart, index) = (runEnd, runEnd)
        }
        writeBitPackedGroups(values[packedStart...], bitWidth: bitWidth, to: &writer)
        return writer.finish()
    }

    /// Packs `values` from the lowest bit of each byte upwards, and fills the last group of eight with zeros.
    static func packBits(
        _ values: ArraySlice<some UnsignedInteger>, bitWidth: Int, to writer: inout ByteWriter
    ) {
        let end = writer.count + groupCount(for: values.count) * bitWidth
        var (bits, bitCount): (UInt64, Int) = (0, 0)
        for value in values {
            bits |= UInt64(value) << bitCount
            bitCount += bitWidth
            while bitCount >= 8 {
                writer.integer(UInt8(truncatingIfNeeded: bits))
                (bits, bitCount) = (bits >> 8, bitCount - 8)
            }
        }
        if bitCount > 0 { writer.integer(UInt8(bits)) }
        writer.zeros(end - writer.count)
    }

    private static func groupCount(for valueCount: Int) -> Int {
        (valueCount + groupSize - 1) / groupSize
    }

    private static func writeBitPackedGroups(
        _ values: ArraySlice<some UnsignedInteger>, bitWidth: Int, to writer: inout ByteWriter
    ) {
        guard !values.isEmpty else { return }
        writer.unsignedVarlong(UInt64(groupCount(for: values.count)) << 1 | 1)
        packBits(values, bitWidth: bitWidth, to: &writer)
    }
}

/// A decoder of `HybridEncoding` that returns one value at a time.
struct HybridDecoder: Sendable {
    private var input: ByteCursor
    private let bitWidth: Int
    /// The value of the current run, or nil if the run is bit-packed and starts at `input`.
    private var repeated: Int? = 0
    private var (index, runLength) = (0, 0)

    init(_ input: ByteCursor, bitWidth: Int) throws(ParquetError) {
        guard bitWidth <= 32 else { throw .corrupt("a bit width is too large") }
        (self.input, self.bitWidth) = (input, bitWidth)
    }

    mutating func next() throws(ParquetError) -> Int {
        if bitWidth == 0 { return 0 }
        while index == runLength {
            if repeated == nil { try input.skip(runLength / 8 * bitWidth) }
            let header = try input.count()
            (index, runLength) = (0, header & 1 == 0 ? header >> 1 : (header >> 1) * 8)
            repeated = header & 1 == 0 ? try input.unsigned(size: (bitWidth + 7) / 8) : nil
        }
        index += 1
        if let repeated { return repeated }
        return Int(try input.bits(at: (index - 1) * bitWidth, width: bitWidth))
    }
}

/// A decoder of `DELTA_BINARY_PACKED` that returns one value at a time. Its arithmetic wraps, as the format requires.
struct DeltaDecoder: Sendable {
    private var input: ByteCursor
    private let miniblockSize: Int
    private let miniblockCount: Int
    private var remaining: Int
    private var value: Int64
    private var isAtFirstValue = true
    private var minimumDelta: Int64 = 0
    /// The bit widths of the remaining miniblocks of the current block.
    private var widths = ByteCursor([])
    private var miniblock = ByteCursor([])
    private var width = 0
    private var index: Int

    init(_ encoded: ByteCursor) throws(ParquetError) {
        var input = encoded
        let blockSize = try input.count()
        let count = try input.count()
        guard blockSize > 0, count > 0, blockSize.isMultiple(of: 8 * count) else {
            throw .corrupt("a delta block has an invalid size")
        }
        (miniblockSize, miniblockCount, index) = (blockSize / count, count, blockSize / count)
        remaining = try input.count()
        value = try input.zigzag()
        self.input = input
    }

    mutating func next() throws(ParquetError) -> Int64 {
        guard remaining > 0 else { throw .truncated }
        remaining -= 1
        if isAtFirstValue {
            isAtFirstValue = false
            return value
        }
        if index == miniblockSize { try startMiniblock() }
        value &+=
            minimumDelta &+ Int64(bitPattern: try miniblock.bits(at: index * width, width: width))
        index += 1
        return value
    }

    /// Returns a cursor at the bytes that follow all values. The decoder must not have returned a value yet.
    func end() throws(ParquetError) -> ByteCursor {
        var decoder = self
        for _ in stride(from: 1, to: remaining, by: miniblockSize) { try decoder.startMiniblock() }
        return decoder.input
    }

    private mutating func startMiniblock() throws(ParquetError) {
        if widths.remaining == 0 {
            minimumDelta = try input.zigzag()
            widths = try input.split(miniblockCount)
        }
        (width, index) = (Int(try widths.byte()), 0)
        guard width <= 64 else { throw .corrupt("a bit width is too large") }
        // Some writers do not pad the last miniblock of a page.
        miniblock = try input.split(min(miniblockSize / 8 * width, input.remaining))
    }
}

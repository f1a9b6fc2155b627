/// The portable format of 64-bit Roaring bitmaps, which is a sequence of 32-bit bitmaps. A container holds the
/// positions that differ only in their lowest 16 bits, as an array, a bitmap or runs.
enum RoaringBitmap {
    private static let (cookieWithoutRuns, cookieWithRuns) = (12_346, 12_347)
    private static let arrayCountMax = 4_096
    private static let containerWords = 1_024
    /// The number of containers from which a bitmap with run containers has offsets.
    private static let offsetsThreshold = 4

    private struct Container {
        let key: Int
        let count: Int
        var hasRuns = false
        var bytes: [UInt8] = []
    }

    static func encode(_ positions: RowPositions) -> [UInt8] {
        guard !positions.isEmpty else { return UInt64(0).littleEndianBytes }
        let containers = stride(from: 0, to: positions.words.count, by: containerWords).compactMap {
            container(
                key: $0 / containerWords, words: positions.words[$0...].prefix(containerWords))
        }
        let hasRuns = containers.contains(where: \.hasRuns)
        var bytes: [UInt8]
        if hasRuns {
            bytes = UInt32(cookieWithRuns | (containers.count - 1) << 16).littleEndianBytes
            bytes += repeatElement(0, count: (containers.count + 7) / 8)
            for index in containers.indices where containers[index].hasRuns {
                bytes[4 + index / 8] |= 1 << (index % 8)
            }
        } else {
            bytes = [cookieWithoutRuns, containers.count].flatMap { UInt32($0).littleEndianBytes }
        }
        for container in containers { bytes += uint16s([container.key, container.count - 1]) }
        if !hasRuns || containers.count >= offsetsThreshold {
            var offset = bytes.count + 4 * containers.count
            for container in containers {
                bytes += UInt32(offset).littleEndianBytes
                offset += container.bytes.count
            }
        }
        // `RowPositions.rowsMax` is below 2^32, so there is one 32-bit bitmap, whose key is 0.
        return UInt64(1).littleEndianBytes + UInt32(0).littleEndianBytes + bytes
            + containers.flatMap(\.bytes)
    }

    static func decode(_ bytes: ArraySlice<UInt8>) throws(IcebergError) -> RowPositions {
        var (input, positions, previousKey) = (bytes, RowPositions(), -1)
        let count = try take(8, from: &input)
        guard count >= 0 else { throw corrupt }
        for _ in 0..<count {
            let key = try take(4, from: &input)
            guard key > previousKey, key <= Int32.max else { throw corrupt }
            previousKey = key
            for container in try containers(from: &input) {
                try read(
                    container, firstWord: (key << 16 | container.key) * containerWords,
                    from: &input, into: &positions)
            }
        }
        guard input.isEmpty else { throw corrupt }
        return positions
    }

    private static let corrupt = IcebergError("The bitmap of a deletion vector is corrupt.")

    private static func uint16s(_ values: [Int]) -> [UInt8] {
        values.flatMap { UInt16($0).littleEndianBytes }
    }

    /// Returns the smallest container for the bits, or nil if no bit is set.
    private static func container(key: Int, words: ArraySlice<UInt64>) -> Container? {
        var values: [Int] = []
        // The first value of each run, followed by its length minus 1.
        var runs: [Int] = []
        for (index, word) in words.enumerated() where word != 0 {
            for bit in 0..<64 where word >> bit & 1 == 1 {
                let value = 64 * index + bit
                if values.last == value - 1 {
                    runs[runs.count - 1] += 1
                } else {
                    runs += [value, 0]
                }
                values.append(value)
            }
        }
        guard !values.isEmpty else { return nil }
        var container = Container(key: key, count: values.count)
        if 1 + runs.count < min(values.count, arrayCountMax) {
            (container.hasRuns, container.bytes) = (true, uint16s([runs.count / 2] + runs))
        } else if values.count <= arrayCountMax {
            container.bytes = uint16s(values)
        } else {
            container.bytes = words.flatMap(\.littleEndianBytes)
            container.bytes += repeatElement(0, count: 8 * (containerWords - words.count))
        }
        return container
    }

    /// Consumes a little-endian integer. Only an integer of 8 bytes can be negative.
    private static func take(_ size: Int, from input: inout ArraySlice<UInt8>) throws(IcebergError)
        -> Int
    {
        guard input.count >= size else { throw corrupt }
        defer { input.removeFirst(size) }
        return input.prefix(size).reversed().reduce(0) { $0 << 8 | Int($1) }
    }

    /// Consumes the header of a 32-bit bitmap, and returns its containers without their bytes.
    private static func containers(from input: inout ArraySlice<UInt8>) throws(IcebergError)
        -> [Container]
    {
        let cookie = try take(4, from: &input)
        let hasRuns = cookie & 0xFFFF == cookieWithRuns
        guard hasRuns || cookie == cookieWithoutRuns else { throw corrupt }
        let count = hasRuns ? cookie >> 16 + 1 : try take(4, from: &input)
        var runFlags: [Int] = []
        for _ in 0..<(hasRuns ? (count + 7) / 8 : 0) { runFlags.append(try take(1, from: &input)) }
        var containers: [Container] = []
        for index in 0..<count {
            let key = try take(2, from: &input)
            guard key > containers.last?.key ?? -1 else { throw corrupt }
            let isRun = hasRuns && runFlags[index / 8] >> (index % 8) & 1 == 1
            containers.append(
                Container(key: key, count: try take(2, from: &input) + 1, hasRuns: isRun))
        }
        if !hasRuns || count >= offsetsThreshold {
            for _ in 0..<count { _ = try take(4, from: &input) }
        }
        return containers
    }

    private static func read(
        _ container: Container, firstWord: Int, from input: inout ArraySlice<UInt8>,
        into positions: inout RowPositions
    ) throws(IcebergError) {
        if !container.hasRuns, container.count > arrayCountMax {
            for index in 0..<containerWords {
                try positions.insert(
                    bits: UInt64(truncatingIfNeeded: take(8, from: &input)),
                    inWord: firstWord + index)
            }
            return
        }
        // An array is read as runs of one value.
        var previous = -1
        for _ in 0..<(container.hasRuns ? try take(2, from: &input) : container.count) {
            let first = try take(2, from: &input)
            let last = container.hasRuns ? first + (try take(2, from: &input)) : first
            guard first > previous, last <= UInt16.max else { throw corrupt }
            previous = last
            for word in first / 64...last / 64 {
                let (low, high) = (max(first - 64 * word, 0), min(last - 64 * word, 63))
                try positions.insert(
                    bits: (UInt64.max << low) & (UInt64.max >> (63 - high)),
                    inWord: firstWord + word)
            }
        }
    }
}

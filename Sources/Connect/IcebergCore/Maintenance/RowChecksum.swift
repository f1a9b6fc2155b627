internal import Bytes
package import Parquet

/// The count and an ordered checksum of rows. Checksums are comparable only within one process.
package struct RowChecksum: Equatable, Sendable {
    package private(set) var count = 0
    private var hasher = Hasher()

    package init() {}

    package mutating func add(_ row: [ParquetValue]) {
        count += 1
        add(values: row)
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.count == right.count && left.hasher.finalize() == right.hasher.finalize()
    }

    private mutating func add(values: [ParquetValue]) {
        hasher.combine(values.count)
        for value in values {
            hasher.combine(value == .null)
            switch value {
            case .null: break
            case .boolean(let flag): hasher.combine(flag)
            case .int32(let number): hasher.combine(number)
            case .int64(let number): hasher.combine(number)
            case .float(let number): hasher.combine(number.bitPattern)
            case .double(let number): hasher.combine(number.bitPattern)
            case .bytes(let bytes): hasher.combine(bytes)
            case .string(let text): text.hashBytes(into: &hasher)
            case .group(let values), .list(let values): add(values: values)
            }
        }
    }
}

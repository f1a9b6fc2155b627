internal import Bytes
package import Parquet
internal import SchemaFormats
internal import TextFormats

/// A partition spec that is bound to a schema. It computes the partition of each row (Java's `PartitionKey`).
package struct Partitioner: Sendable {
    /// The maximum length of a directory name. File systems allow 255 bytes, and S3 allows 1,024 for a whole key.
    static let directoryNameBytesMax = 128

    package let spec: PartitionSpec
    /// The fields of the partition tuple.
    package let partitionType: [IcebergField]
    /// The source of each partition field, or nil for a void field.
    private let sources: [FieldAccessor?]

    /// Throws if the schema lacks a source column, or if a transform is not supported.
    package init(spec: PartitionSpec, schema: IcebergSchema) throws(IcebergError) {
        self.spec = spec
        partitionType = try spec.partitionType(in: schema)
        sources = try spec.fields.map { field throws(IcebergError) in
            if field.transform == .void { return nil }
            guard let accessor = schema.accessor(forField: field.sourceID) else {
                throw IcebergError(
                    "The source of the partition field '\(field.name)' is inside a list or a map.")
            }
            return accessor
        }
    }

    /// Returns the partition of a row, whose values are in the order of the schema's columns.
    package func partition(of row: [ParquetValue]) throws(IcebergError) -> PartitionTuple {
        PartitionTuple(
            try sources.indices.map { index throws(IcebergError) in
                guard let source = sources[index] else { return .null }
                return try spec.fields[index].transform.apply(
                    to: source.value(in: row), of: source.field.type)
            })
    }

    /// Returns the directories of a partition, such as `region=eu/created_day=2024-05-01`, or "" without fields.
    ///
    /// Readers take partition values from manifests and never from paths, so a long name is truncated.
    package func path(of partition: PartitionTuple) -> String {
        zip(zip(spec.fields, partitionType), partition.values).map { fields, value in
            let text = Self.text(of: value, transform: fields.0.transform, type: fields.1.type)
            return Self.directoryName(fields.0.name, text)
        }.joined(separator: "/")
    }

    /// Escapes both parts as Java's `URLEncoder` does.
    private static func directoryName(_ name: String, _ value: String) -> String {
        func escaped(_ byte: UInt8) -> String {
            let character = Character(Unicode.Scalar(byte))
            if character == " " { return "+" }
            let isSafe = character.isLetter || character.isNumber || "-_.*".contains(character)
            return byte < 0x80 && isSafe
                ? String(character) : "%" + padded(String(byte, radix: 16, uppercase: true), 2)
        }
        let pieces =
            name.utf8.prefix(directoryNameBytesMax).map(escaped) + ["="]
            + value.utf8.prefix(directoryNameBytesMax).map(escaped)
        var result = ""
        for piece in pieces {
            guard result.utf8.count + piece.utf8.count <= directoryNameBytesMax else { break }
            result += piece
        }
        return result
    }

    private static func text(
        of value: ParquetValue, transform: PartitionTransform, type: IcebergType
    )
        -> String
    {
        switch value {
        case .null, .group, .list: return "null"
        case .boolean(let flag): return String(flag)
        case .float(let number): return number.javaText
        case .double(let number): return number.javaText
        case .string(let text): return text
        case .int32(let number): return text(of: Int64(number), transform: transform, type: type)
        case .int64(let number): return text(of: number, transform: transform, type: type)
        case .bytes(let bytes):
            if type == .uuid { return SchemaIdentifier.uuidText(bytes) }
            guard case .decimal(_, let scale) = type, let number = Int128(twosComplement: bytes)
            else { return SharedBytes(bytes).base64 }
            let digits = padded(String(number.magnitude), scale + 1)
            let fraction = scale > 0 ? "." + String(digits.suffix(scale)) : ""
            return (number < 0 ? "-" : "") + String(digits.dropLast(scale)) + fraction
        }
    }

    private static func text(of number: Int64, transform: PartitionTransform, type: IcebergType)
        -> String
    {
        func split(by divisor: Int64) -> (whole: Int64, rest: Int64) {
            let (whole, rest) = number.quotientAndRemainder(dividingBy: divisor)
            return rest < 0 ? (whole - 1, rest + divisor) : (whole, rest)
        }
        func two(_ part: Int64) -> String { padded(String(part), 2) }
        func date(_ days: Int64) -> String {
            let date = CivilDate(daysSince1970: days)
            return "\(date.year)-\(two(date.month))-\(two(date.day))"
        }
        if transform == .year { return String(1970 + number) }
        if transform == .month {
            return "\(1970 + split(by: 12).whole)-\(two(split(by: 12).rest + 1))"
        }
        if transform == .hour { return "\(date(split(by: 24).whole))-\(two(split(by: 24).rest))" }
        if type == .date { return date(number) }
        guard [.time, .timestamp, .timestamptz].contains(type) else { return String(number) }
        let (days, micros) = split(by: .microsPerDay)
        let (seconds, fraction) = micros.quotientAndRemainder(dividingBy: 1_000_000)
        let time =
            "\(two(seconds / 3_600)):\(two(seconds / 60 % 60)):\(two(seconds % 60))"
            + (fraction == 0 ? "" : "." + padded(String(fraction), 6))
        return type == .time ? time : "\(date(days))T\(time)\(type == .timestamp ? "" : "+00:00")"
    }

    private static func padded(_ digits: String, _ width: Int) -> String {
        String(repeating: "0", count: max(0, width - digits.count)) + digits
    }
}

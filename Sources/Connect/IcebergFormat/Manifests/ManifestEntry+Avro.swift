package import Parquet
internal import SchemaFormats
internal import TextFormats

extension ManifestEntry {
    /// Returns the record type `manifest_entry` of a format version.
    static func avroType(version: Int, partitionType: [IcebergField]) -> AvroRecordType<Self> {
        @Sendable func assigned(_ number: Int64?) -> AvroValue? {
            number == ManifestFile.unassignedSequenceNumber ? nil : number.map(AvroValue.long)
        }
        let file = DataFile.avroType(version: version, partitionType: partitionType)
        var columns: [AvroColumn<Self>] = [
            .required(0, "status", "int") { .checkedInt($0.status.rawValue) }
        ]
        if version == 1 {
            columns.append(.required(1, "snapshot_id", "long") { .long($0.snapshotID) })
        } else {
            columns += [
                .optional(1, "snapshot_id", "long") { .long($0.snapshotID) },
                .optional(3, "sequence_number", "long") { assigned($0.sequenceNumber) },
                .optional(4, "file_sequence_number", "long") { assigned($0.fileSequenceNumber) },
            ]
        }
        columns.append(.required(2, "data_file", file) { file.value($0.file) })
        return AvroRecordType(name: "manifest_entry", columns: columns)
    }
}

extension DataFile {
    private typealias Column = AvroColumn<DataFile>

    /// The value of `block_size_in_bytes`, which format version 1 requires and no reader uses.
    private static let blockSize: Int64 = 64 << 20

    fileprivate static func avroType(version: Int, partitionType: [IcebergField])
        -> AvroRecordType<Self>
    {
        let partition = PartitionTuple.avroType(partitionType)
        var columns: [Column] = []
        func add(in versions: some RangeExpression<Int> = 1..., _ column: Column) {
            if versions.contains(version) { columns.append(column) }
        }
        add(in: 2..., .required(134, "content", "int") { .checkedInt($0.content.rawValue) })
        add(.required(100, "file_path", "string") { .string($0.path) })
        add(.required(101, "file_format", "string") { .string($0.format.rawValue) })
        add(.required(102, "partition", partition) { partition.value($0.partition) })
        add(.required(103, "record_count", "long") { .long($0.recordCount) })
        add(.required(104, "file_size_in_bytes", "long") { .long($0.fileSizeInBytes) })
        add(in: ...1, .required(105, "block_size_in_bytes", "long") { _ in .long(blockSize) })
        add(metric(108, "column_sizes", 117, "long") { $0.sizeInBytes.map(AvroValue.long) })
        add(metric(109, "value_counts", 119, "long") { $0.valueCount.map(AvroValue.long) })
        add(metric(110, "null_value_counts", 121, "long") { $0.nullCount.map(AvroValue.long) })
        add(metric(137, "nan_value_counts", 138, "long") { $0.nanCount.map(AvroValue.long) })
        add(metric(125, "lower_bounds", 126, "bytes") { $0.lowerBound.map(AvroValue.bytes) })
        add(metric(128, "upper_bounds", 129, "bytes") { $0.upperBound.map(AvroValue.bytes) })
        add(.optional(131, "key_metadata", "bytes") { $0.keyMetadata.map(AvroValue.bytes) })
        add(
            .optional(132, "split_offsets", JSONValue.avroList(of: "long", elementID: 133)) {
                $0.splitOffsets.map { .array($0.map(AvroValue.long)) }
            })
        add(
            in: 2...,
            .optional(135, "equality_ids", JSONValue.avroList(of: "int", elementID: 136)) {
                $0.equalityIDs.map { .array($0.map(AvroValue.checkedInt)) }
            })
        add(.optional(140, "sort_order_id", "int") { $0.sortOrderID.map(AvroValue.checkedInt) })
        add(in: 3..., .optional(142, "first_row_id", "long") { $0.firstRowID.map(AvroValue.long) })
        add(
            in: 2...,
            .optional(143, "referenced_data_file", "string") {
                $0.referencedDataFile.map(AvroValue.string)
            })
        add(
            in: 3...,
            .optional(144, "content_offset", "long") { $0.contentOffset.map(AvroValue.long) })
        add(
            in: 3...,
            .optional(145, "content_size_in_bytes", "long") {
                $0.contentSizeInBytes.map(AvroValue.long)
            })
        return AvroRecordType(name: "r2", columns: columns)
    }

    /// Returns a map from field IDs to one statistic. The ID of the map's value follows `keyID`.
    private static func metric(
        _ id: Int, _ name: String, _ keyID: Int, _ type: String,
        value: @escaping @Sendable (ColumnMetrics) -> AvroValue?
    ) -> Column {
        let pair = AvroRecordType<(key: Int, value: AvroValue)>(
            name: "k\(keyID)_v\(keyID + 1)",
            columns: [
                .required(keyID, "key", "int") { .checkedInt($0.key) },
                .required(keyID + 1, "value", type) { $0.value },
            ])
        let map: JSONValue = ["type": "array", "items": pair, "logicalType": "map"]
        return .optional(id, name, map) { file in
            let pairs = file.metrics.compactMapValues(value).sorted { $0.key < $1.key }
            return pairs.isEmpty ? nil : .array(pairs.map(pair.value))
        }
    }
}

extension PartitionTuple {
    fileprivate static func avroType(_ fields: [IcebergField]) -> AvroRecordType<Self> {
        AvroRecordType(
            name: "r102",
            columns: fields.enumerated().map { index, field in
                .optional(field.id, avroName(field.name), avroType(of: field)) {
                    avroValue($0.values[index], of: field.type)
                }
            })
    }

    /// Escapes the characters that Avro does not allow in a name, as Java does: `a.b` becomes `a_x2Eb`.
    private static func avroName(_ name: String) -> String {
        let escaped = name.unicodeScalars.map { scalar in
            let character = Character(scalar)
            let isValid = character.isLetter || character.isNumber || character == "_"
            return scalar.isASCII && isValid
                ? String(character) : "_x" + String(scalar.value, radix: 16, uppercase: true)
        }.joined()
        return escaped.first?.isNumber == false ? escaped : "_" + escaped
    }

    private static func avroType(of field: IcebergField) -> JSONValue {
        func fixed(_ size: Int, _ attributes: JSONValue) -> JSONValue {
            let name = "fixed_\(field.id.magnitude)"
            return (["type": "fixed", "name": name, "size": size] as JSONValue).merging(attributes)
        }
        switch field.type {
        case .boolean, .int, .long, .float, .double, .string: return .string(field.type.description)
        case .binary: return .string("bytes")
        case .date: return ["type": "int", "logicalType": "date"]
        case .time: return ["type": "long", "logicalType": "time-micros"]
        case .timestamp, .timestamptz:
            return [
                "type": "long", "logicalType": "timestamp-micros",
                "adjust-to-utc": field.type == .timestamptz,
            ]
        case .uuid: return fixed(16, ["logicalType": "uuid"])
        case .fixed(let length): return fixed(length, [:])
        case .decimal(let precision, let scale):
            return fixed(
                IcebergType.decimalLength(precision: precision),
                ["logicalType": "decimal", "precision": precision, "scale": scale])
        case .struct, .list, .map, .unsupported:
            preconditionFailure("No partition transform has the result type \(field.type).")
        }
    }

    private static func avroValue(_ value: ParquetValue, of type: IcebergType) -> AvroValue? {
        switch value {
        case .null: return nil
        case .boolean(let flag): return .boolean(flag)
        case .int32(let number): return .int(number)
        case .int64(let number): return .long(number)
        case .float(let number): return .float(number)
        case .double(let number): return .double(number)
        case .string(let text): return .string(text)
        case .bytes(let bytes):
            guard case .decimal(let precision, _) = type, let first = bytes.first else {
                return .bytes(bytes)
            }
            let padding = max(0, IcebergType.decimalLength(precision: precision) - bytes.count)
            return .bytes(Array(repeating: first >= 0x80 ? 0xff : 0, count: padding) + bytes)
        // The encoder rejects this value, because a partition field is always primitive.
        case .group, .list: return .record([])
        }
    }
}

extension ParquetValue {
    /// Converts a partition value to the form that it has in a new row of `type`, which may have been promoted.
    package func promoted(to type: IcebergType?) -> ParquetValue {
        if type == .long, case .int32(let number) = self { return .int64(Int64(number)) }
        if type == .double, case .float(let number) = self { return .double(Double(number)) }
        if case .decimal = type, case .bytes(let bytes) = self {
            return .bytes(Int128(twosComplement: bytes)?.minimalBytes ?? bytes)
        }
        return self
    }
}

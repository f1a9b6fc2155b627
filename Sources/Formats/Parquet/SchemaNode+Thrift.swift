// This file encodes the schema for a Parquet file's footer. The numbers are the field IDs in `parquet.thrift`.

extension SchemaNode {
    /// The logical type of a field in both of Parquet's notations. `converted` is the deprecated `ConvertedType`
    /// number, which older readers use, and `logical` is the newer `LogicalType` union.
    private typealias Annotation = (converted: Int?, logical: ThriftValue)

    /// Appends a `SchemaElement` struct for this node and for each node below it, in depth-first order.
    ///
    /// - Parameter wideDecimalColumns: The columns that have a decimal with more digits than the portable precision.
    func appendSchemaElements(to elements: inout [ThriftValue], wideDecimalColumns: Set<Int>) {
        let type: ParquetScalarType? = if case .scalar(let type) = kind { type } else { nil }
        var decimal: (precision: Int, scale: Int)?
        if case .decimal(let declared) = type {
            let portable = ParquetDecimalType.portablePrecision
            let isNarrowed =
                declared.prefersPortablePrecision && declared.scale <= portable
                && !wideDecimalColumns.contains(columns.lowerBound)
            decimal = (min(declared.precision, isNarrowed ? portable : .max), declared.scale)
        }
        let annotation = annotation(decimal: decimal)
        elements.append(
            .fields([
                1: type.map { .i32($0.physicalType.rawValue) },
                2: type?.fixedSize.map(ThriftValue.i32),
                3: position.path.isEmpty ? nil : .i32(repetition.rawValue),
                4: .string(name),
                5: children.isEmpty ? nil : .i32(children.count),
                6: annotation?.converted.map(ThriftValue.i32),
                7: decimal.map { .i32($0.scale) },
                8: decimal.map { .i32($0.precision) },
                9: id.map { .i32(Int($0)) },
                10: annotation?.logical,
            ]))
        for child in children {
            child.appendSchemaElements(to: &elements, wideDecimalColumns: wideDecimalColumns)
        }
    }

    private func annotation(decimal: (precision: Int, scale: Int)?) -> Annotation? {
        var millisInUTC: ThriftValue { .fields([1: .bool(true), 2: .fields([1: .emptyStruct])]) }
        func micros(isAdjustedToUTC: Bool) -> ThriftValue {
            .fields([1: .bool(isAdjustedToUTC), 2: .fields([2: .emptyStruct])])
        }
        switch kind {
        case .scalar(.string): return (0, .fields([1: .emptyStruct]))
        case .map: return (1, .fields([2: .emptyStruct]))
        case .list: return (3, .fields([3: .emptyStruct]))
        case .scalar(.enumeration): return (4, .fields([4: .emptyStruct]))
        case .scalar(.decimal):
            return decimal.map {
                (5, .fields([5: .fields([1: .i32($0.scale), 2: .i32($0.precision)])]))
            }
        case .scalar(.date): return (6, .fields([6: .emptyStruct]))
        case .scalar(.timeMillis): return (7, .fields([7: millisInUTC]))
        case .scalar(.timestampMillis): return (9, .fields([8: millisInUTC]))
        case .scalar(.timeMicros): return (8, .fields([7: micros(isAdjustedToUTC: false)]))
        case .scalar(.timestampMicros(let isAdjusted)):
            return (10, .fields([8: micros(isAdjustedToUTC: isAdjusted)]))
        case .scalar(.uuid): return (nil, .fields([14: .emptyStruct]))
        case .group, .scalar(.boolean), .scalar(.int32), .scalar(.int64), .scalar(.float),
            .scalar(.double), .scalar(.bytes), .scalar(.fixed):
            return nil
        }
    }
}

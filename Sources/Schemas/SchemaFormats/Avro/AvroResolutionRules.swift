/// A type in the reader's schema and the corresponding type in the writer's schema.
struct AvroTypePair: Hashable {
    let reader: AvroTypeID
    let writer: AvroTypeID
}

/// The rules that match the types and fields of two schemas (see "Schema Resolution" in the Avro specification).
///
/// Both `AvroValueResolver` and `AvroCompatibilityChecker` use these rules, so a compatible schema is always readable.
struct AvroResolutionRules {
    /// The primitive types to which each primitive type can be promoted.
    private static let promotions = [
        "int": ["long", "float", "double"], "long": ["float", "double"], "float": ["double"],
        "string": ["bytes"], "bytes": ["string"],
    ]

    let reader: [AvroType]
    let writer: [AvroType]

    /// Returns true if the types are of the same kind, or if the writer's type can be promoted.
    func typeKindsMatch(_ pair: AvroTypePair) -> Bool {
        let (to, from) = (
            reader[pair.reader.index].kind.keyword, writer[pair.writer.index].kind.keyword
        )
        return to == from || Self.promotions[from]?.contains(to) == true
    }

    /// Returns true if the types are unnamed, have the same unqualified name, or match through a reader's alias.
    func typeNamesMatch(_ pair: AvroTypePair) -> Bool {
        let name = writer[pair.writer.index].name
        return reader[pair.reader.index].name?.name == name?.name
            || reader[pair.reader.index].aliases.contains { $0 == name }
    }

    /// Returns the index of the branch in the reader's union that matches the writer's non-union type. An exact match
    /// takes precedence over a match by unqualified name, by alias or by type promotion.
    func readerBranchIndex(of pair: AvroTypePair, among branches: [AvroTypeID]) -> Int? {
        let (union, type) = (pair.reader.index, pair.writer.index)
        let keyword = writer[type].kind.keyword
        if let exact = reader[union].positions[writer[type].label],
            reader[branches[exact].index].kind.keyword == keyword
        {
            return exact
        }
        guard let name = writer[type].name else {
            return Self.promotions[keyword]?.compactMap { reader[union].positions[$0] }.min()
        }
        return reader[union].namedBranches[.alias(keyword: keyword, name: name)]
            ?? reader[union].namedBranches[.unqualified(keyword: keyword, name: name.name)]
    }

    /// Returns the position of the field in the writer's record that provides the value of the reader's `field`.
    func writerFieldIndex(of field: AvroField, in record: AvroTypeID) -> Int? {
        let positions = writer[record.index].positions
        return positions[field.name] ?? field.aliases.compactMap { positions[$0] }.first
    }

    /// Returns the index of the symbol in the reader's enum to which the writer's `symbol` resolves.
    func readerSymbolIndex(_ symbol: String, in enumeration: AvroTypeID) -> Int? {
        reader[enumeration.index].positions[symbol] ?? reader[enumeration.index].defaultSymbol
    }

    /// Returns both logical types if the reader's logical type would change the meaning of the writer's values.
    func logicalTypeChange(_ pair: AvroTypePair) -> (
        reader: AvroLogicalType, writer: AvroLogicalType
    )? {
        guard let to = reader[pair.reader.index].logicalType,
            let from = writer[pair.writer.index].logicalType,
            to.changesMeaningOfValues(from)
        else { return nil }
        return (to, from)
    }
}

/// A part of a subschema that the compatibility rules compare as a unit.
///
/// A subschema with several kinds of keywords, such as `type` and `enum`, counts as the `allOf` of its facets. A list
/// of types counts as an `anyOf`.
struct SchemaFacet: Hashable {
    enum Kind: Hashable {
        case anything, nothing
        case type(InstanceType)
        /// The element of `SubschemaKeywords.allowedValues` at this position.
        case values(Int)
        case not, condition
        case allOf, anyOf, oneOf
        /// The conjunction of all facets of a subschema that has several facets.
        case conjunction
        /// The types of a subschema whose `type` keyword lists several types.
        case typeList
    }

    /// Whether all, at least one or exactly one of the branches must match.
    enum Criterion: String {
        case allOf, anyOf, oneOf
    }

    let side: SchemaRole
    let node: NodeID
    let kind: Kind

    var criterion: Criterion? {
        switch kind {
        case .allOf, .conjunction: .allOf
        case .anyOf, .typeList: .anyOf
        case .oneOf: .oneOf
        case .anything, .nothing, .type, .values, .not, .condition: nil
        }
    }

    var description: String {
        switch kind {
        case .anything: "any value"
        case .nothing: "no value"
        case .type(let type): "the type \(type)"
        case .values: "a list of values"
        case .not: "a negation"
        case .condition: "a condition"
        case .allOf, .conjunction: "a combination of constraints"
        case .anyOf, .oneOf, .typeList: "a union"
        }
    }
}

enum SchemaRole {
    case writer, reader
}

/// The writer's and the reader's schema of a comparison.
struct ComparedSchemas {
    let writer: SchemaGraph
    let reader: SchemaGraph

    subscript(side: SchemaRole) -> SchemaGraph { side == .writer ? writer : reader }

    subscript(facet: SchemaFacet) -> SchemaNode { self[facet.side].nodes[facet.node] }

    /// Returns the facet for a whole subschema, after following references. An absent subschema accepts anything.
    func facet(_ node: NodeID?, _ side: SchemaRole) -> SchemaFacet {
        var node = node ?? SchemaGraph.anything
        // Follow at most 32 references. The rest of a longer chain is compared like an `allOf`, up to the depth limit.
        for _ in 0..<32 {
            let keywords = self[side].nodes[node].keywords
            let kinds = Self.facetKinds(of: keywords)
            if keywords.references.isEmpty, kinds.count <= 1 {
                return SchemaFacet(side: side, node: node, kind: kinds.first ?? .anything)
            }
            guard kinds.isEmpty, keywords.references.count == 1 else { break }
            node = keywords.references[0].target
        }
        return SchemaFacet(side: side, node: node, kind: .conjunction)
    }

    /// Returns the branches of an `allOf`, `anyOf` or `oneOf` facet.
    func branches(of parent: SchemaFacet) -> [SchemaFacet] {
        let keywords = self[parent].keywords
        func subschemaFacets(_ nodes: [NodeID]?) -> [SchemaFacet] {
            (nodes ?? []).map { facet($0, parent.side) }
        }
        func makeFacetsOfParentNode(_ kinds: [SchemaFacet.Kind]) -> [SchemaFacet] {
            kinds.map { SchemaFacet(side: parent.side, node: parent.node, kind: $0) }
        }
        return switch parent.kind {
        case .allOf: subschemaFacets(keywords.allOf)
        case .anyOf: subschemaFacets(keywords.anyOf)
        case .oneOf: subschemaFacets(keywords.oneOf)
        case .conjunction:
            makeFacetsOfParentNode(Self.facetKinds(of: keywords))
                + subschemaFacets(keywords.references.map(\.target))
        case .typeList: makeFacetsOfParentNode((keywords.types ?? []).map { .type($0) })
        case .anything, .nothing, .type, .values, .not, .condition: []
        }
    }

    private static func facetKinds(of keywords: SubschemaKeywords) -> [SchemaFacet.Kind] {
        guard !keywords.rejectsEverything else { return [.nothing] }
        var kinds: [SchemaFacet.Kind] = keywords.allowedValues.indices.map { .values($0) }
        if keywords.allOf != nil { kinds.append(.allOf) }
        if keywords.anyOf != nil { kinds.append(.anyOf) }
        if keywords.oneOf != nil { kinds.append(.oneOf) }
        if keywords.not != nil { kinds.append(.not) }
        if keywords.condition != nil { kinds.append(.condition) }
        guard let types = keywords.types else {
            return kinds + keywords.impliedTypes.map { .type($0) }
        }
        return kinds + [types.count == 1 ? .type(types[0]) : .typeList]
    }
}

extension SubschemaKeywords {
    /// The instance types to which the subschema's keywords apply.
    var impliedTypes: [InstanceType] {
        [
            object.map { _ in .object }, array.map { _ in .array }, number.map { _ in .number },
            string.map { _ in .string },
        ]
        .compactMap { $0 }
    }
}

extension SchemaComparison {
    /// Compares two facets when at least one facet is an `allOf`, `anyOf` or `oneOf`.
    mutating func compareCombinations(_ found: inout FacetDifferences) throws(PayloadError) {
        let (old, new) = (schemas.branches(of: found.writer), schemas.branches(of: found.reader))
        try validator.consumeStepBudget(old.count + new.count)
        switch (found.writer.criterion, found.reader.criterion) {
        case (let oldCriterion?, let newCriterion?):
            try compareBranchLists((oldCriterion, old), (newCriterion, new), &found)
        case (nil, let criterion):
            let candidates = criterion != .allOf || new.count == 1 ? new : []
            try requireAnyCompatiblePair(of: candidates.map { (found.writer, $0) }, &found)
        case (let criterion, nil):
            let candidates = criterion == .allOf || old.count == 1 ? old : []
            try requireAnyCompatiblePair(of: candidates.map { ($0, found.reader) }, &found)
        }
    }

    /// Reports an incompatibility unless at least one of the (writer, reader) pairs is compatible.
    private mutating func requireAnyCompatiblePair(
        of pairs: [(SchemaFacet, SchemaFacet)], _ found: inout FacetDifferences
    )
        throws(PayloadError)
    {
        var closest: FacetDifferences?
        for (writer, reader) in pairs {
            let result = try compare(writer, reader)
            guard !result.isCompatible else { return found.add(result) }
            if writer.kind == reader.kind { closest = closest ?? result }
        }
        if let closest { found.add(closest) } else { found.addTypeChange() }
    }

    private mutating func compareBranchLists(
        _ old: (criterion: SchemaFacet.Criterion, branches: [SchemaFacet]),
        _ new: (criterion: SchemaFacet.Criterion, branches: [SchemaFacet]),
        _ found: inout FacetDifferences
    ) throws(PayloadError) {
        let (isOldSingle, isNewSingle) = (old.branches.count == 1, new.branches.count == 1)
        let isExtension =
            new.criterion == .anyOf || isOldSingle && (isNewSingle || new.criterion == .oneOf)
            || old.criterion == .allOf && isNewSingle
        let keyword = new.criterion.rawValue
        if old.criterion != new.criterion, !isExtension {
            // The change is compatible if one branch of the reader accepts the writer's whole `allOf`.
            for branch in new.branches where old.criterion == .allOf {
                if try compare(found.writer, branch).isCompatible { return }
            }
            return found.add(
                "COMBINED_TYPE_CHANGED",
                "is an `\(old.criterion)` in the writer's schema and an `\(keyword)` in the reader's",
                fix: "Keep `\(old.criterion)`, or change it to `anyOf`.")
        }
        if new.criterion == .allOf, new.branches.count > old.branches.count,
            try countDistinctBranches(new.branches) > old.branches.count
        {
            found.add(
                "PRODUCT_TYPE_EXTENDED", at: keyword, "has more constraints in the reader's schema",
                fix: "Remove the added constraint from the reader's schema.")
        } else if new.branches.count < old.branches.count, old.criterion != .allOf {
            found.add(
                "SUM_TYPE_NARROWED", at: keyword, "has fewer alternatives in the reader's schema",
                fix: "Keep all alternatives of the writer's schema in the reader's schema.")
        }
        try matchBranches(old.branches, new.branches, &found)
    }

    /// Returns the number of branches that are not equivalent to an earlier branch.
    private mutating func countDistinctBranches(_ branches: [SchemaFacet]) throws(PayloadError)
        -> Int
    {
        var distinct: [SchemaFacet] = []
        search: for branch in branches {
            for other in distinct
            where try compare(branch, other).isCompatible {
                if try compare(other, branch).isCompatible { continue search }
            }
            distinct.append(branch)
        }
        return distinct.count
    }

    /// Pairs the branches by maximum bipartite matching, so that their order does not matter.
    private mutating func matchBranches(
        _ old: [SchemaFacet], _ new: [SchemaFacet], _ found: inout FacetDifferences
    )
        throws(PayloadError)
    {
        var matching = BranchMatching(old: old, new: new)
        var unmatched: [Int] = []
        for index in old.indices {
            matching.visited = []
            if try !findAugmentingPath(&matching, from: index) { unmatched.append(index) }
        }
        for (reader, writer) in matching.partners.sorted(by: { $0.key < $1.key }) {
            found.add(try compare(old[writer], new[reader]))
        }
        guard matching.partners.count < min(old.count, new.count) else { return }
        found.add(
            "COMBINED_TYPE_SUBSCHEMAS_CHANGED",
            "has a branch that no branch of the reader's schema accepts",
            fix:
                "Keep each branch compatible, or add the changed branch next to the original branch."
        )
        // Also report the differences from the most similar branch, because these show which field changed.
        for index in unmatched.prefix(FacetDifferences.countMax) {
            let similar = new.indices.filter {
                matching.partners[$0] == nil && new[$0].kind == old[index].kind
            }
            guard let other = similar.min(by: { abs($0 - index) < abs($1 - index) }) else {
                continue
            }
            found.add(try compare(old[index], new[other]))
        }
    }

    private struct BranchMatching {
        let old: [SchemaFacet]
        let new: [SchemaFacet]
        /// The matched branches, as a map from an index in `new` to an index in `old`.
        var partners: [Int: Int] = [:]
        var visited: Set<Int> = []
    }

    /// Searches for an augmenting path (Kuhn's algorithm). The branch at the same position is tried first, because it
    /// usually matches.
    private mutating func findAugmentingPath(
        _ matching: inout BranchMatching, from index: Int, depth: Int = 0
    )
        throws(PayloadError) -> Bool
    {
        guard depth < Self.depthMax else {
            throw PayloadError(
                "The unions of the two schemas have too many similar branches to compare.")
        }
        for offset in matching.new.indices {
            let candidate = (index + offset) % matching.new.count
            try validator.consumeStepBudget(1)
            guard !matching.visited.contains(candidate),
                try compare(matching.old[index], matching.new[candidate]).isCompatible
            else { continue }
            matching.visited.insert(candidate)
            if let partner = matching.partners[candidate],
                try !findAugmentingPath(&matching, from: partner, depth: depth + 1)
            {
                continue
            }
            matching.partners[candidate] = index
            return true
        }
        return false
    }
}

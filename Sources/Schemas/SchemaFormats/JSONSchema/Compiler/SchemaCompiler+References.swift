internal import Model
internal import TextFormats

extension SchemaCompiler {
    /// Resolves the references that validation can reach from `root`, and returns the finished graph.
    mutating func linkReferences(root: NodeID) throws(SchemaError) -> SchemaGraph {
        var reached: Set<NodeID> = [root]
        var enteredResources: Set<Int> = []
        var pending = [root]
        while let id = pending.popLast() {
            for index in nodes[id].references.indices {
                nodes[id].references[index] = try resolveReference(
                    nodes[id].references[index], in: nodes[id])
            }
            var next = nodes[id].children
            if id != SchemaGraph.anything, enteredResources.insert(nodes[id].resource).inserted {
                next += resources[nodes[id].resource].dynamicAnchors.values.sorted()
            }
            pending += next.filter { reached.insert($0).inserted }
        }
        try rejectUnconditionalCycles()
        return SchemaGraph(
            nodes: nodes.map(SchemaNode.init), root: root,
            resources: resources.map(\.dynamicAnchors),
            hasUnevaluatedKeywords: hasUnevaluatedKeywords)
    }

    private mutating func resolveReference(
        _ reference: SubschemaReference, in node: SubschemaKeywords
    ) throws(SchemaError)
        -> SubschemaReference
    {
        var reference = reference
        let (address, fragment) = URIReference.split(reference.uri)
        try checkSchemaURIWithinLimits(fragment)
        let uri = try resolveSchemaURI(address, in: node.resource)
        let subject = "\(node.location): the reference \"\(reference.uri.prefix(200))\""
        guard
            let resource = address.isEmpty
                ? node.resource : try findSchemaResource([uri, address], draft: node.draft)
        else {
            guard let draft = JSONSchemaDraft(uri: uri), fragment.isEmpty else {
                throw SchemaError(
                    "\(subject) is not among the schema's references. The registry never fetches a schema. "
                        + "Register the referenced schema under a subject, and add a reference with this name."
                )
            }
            reference.target = nodes.count
            nodes.append(SubschemaKeywords(location: uri, draft: draft, isMetaSchema: true))
            return reference
        }
        let isPointer = fragment.isEmpty || fragment.hasPrefix("/")
        guard
            let target = isPointer
                ? try self.findSubschema(at: fragment, in: resource)
                : resources[resource].anchors[fragment]
        else {
            throw SchemaError("\(subject) points to nothing in the target schema")
        }
        reference.target = target
        if reference.isDynamic, resources[resource].dynamicAnchors[fragment] == target {
            reference.dynamicAnchor = fragment
        }
        return reference
    }

    /// Returns the first schema resource that has one of these URIs. Referenced documents are compiled on demand.
    private mutating func findSchemaResource(_ addresses: [String], draft: JSONSchemaDraft)
        throws(SchemaError) -> Int?
    {
        for address in addresses {
            if let index = resourcesByURI[address] { return index }
            if documents[address] != nil {
                return try compileDocument(named: address, draft: draft)
            }
        }
        guard JSONSchemaDraft(uri: addresses[0]) == nil else { return nil }
        // Compile the remaining documents, because the address may be a document's `$id` rather than its name.
        for name in documents.keys.sorted() {
            let index = try compileDocument(named: name, draft: draft)
            if let found = resourcesByURI[addresses[0]] { return found }
            if URIReference.resolve(name, against: addresses[0]) == addresses[0] { return index }
        }
        return nil
    }

    private mutating func compileDocument(named name: String, draft: JSONSchemaDraft)
        throws(SchemaError)
        -> Int
    {
        do {
            let json = try parseDocument(documents.removeValue(forKey: name) ?? "")
            let resource = nodes[try addDocument(json, name: name, draft: draft)].resource
            resourcesByURI[name] = resource
            return resource
        } catch {
            throw SchemaError("In the reference \"\(name)\", \(error)")
        }
    }

    /// Returns the subschema at a JSON pointer. The pointer may lead into a keyword that the draft does not define.
    private mutating func findSubschema(at pointer: String, in resource: Int) throws(SchemaError)
        -> NodeID?
    {
        let location = resources[resource].location + pointer
        if let id = nodesByLocation[Identifier(location)] { return id }
        var json = resources[resource].json
        for segment in JSONPointer.segments(of: pointer) {
            try consumeStepBudget(json.members?.count ?? 1)
            let element = Int(segment).flatMap {
                json.array?.indices.contains($0) == true ? json.array?[$0] : nil
            }
            guard let next = element ?? json[segment] else { return nil }
            json = next
        }
        pointerTargetsSize += json.text().utf8.count
        guard pointerTargetsSize <= Self.sizeMax else {
            throw SchemaError(
                "the references point to more than \(Self.sizeMax) bytes inside unknown keywords. "
                    + "Move the referenced subschemas to `definitions`.")
        }
        return try compileSubschema(json, at: location, resource: resource)
    }

    /// Throws if a schema applies itself to the same instance through `$ref` and `allOf`. Validation against such a
    /// schema could never end.
    private func rejectUnconditionalCycles() throws(SchemaError) {
        let edges = nodes.map {
            $0.references.filter { $0.dynamicAnchor == nil }.map(\.target) + ($0.allOf ?? [])
        }
        var incoming = [Int](repeating: 0, count: nodes.count)
        for target in edges.joined() { incoming[target] += 1 }
        var removable = nodes.indices.filter { incoming[$0] == 0 }
        while let id = removable.popLast() {
            for target in edges[id] {
                incoming[target] -= 1
                if incoming[target] == 0 { removable.append(target) }
            }
        }
        if let id = nodes.indices.first(where: { incoming[$0] > 0 && !edges[$0].isEmpty }) {
            throw SchemaError(
                "\(nodes[id].location): the references form a cycle that passes through no property or item"
            )
        }
    }
}

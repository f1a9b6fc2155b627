/// A node of the schema of a file that is being read. Its type is interpreted only if the field is projected.
struct StoredField: Sendable {
    let element: ThriftStruct
    let name: String
    var id: Int32?
    let isRepeated: Bool
    private(set) var position: SchemaPosition
    /// The index of the first column at or below this node.
    let firstColumn: Int
    var children: [StoredField] = []

    /// Consumes the `SchemaElement` structs of a node and of its descendants. The root has no `parent`.
    init(_ elements: inout ArraySlice<ByteCursor>, parent: SchemaPosition?, columnCount: inout Int)
        throws(ParquetError)
    {
        guard var cursor = elements.popFirst() else { throw .corrupt("the schema is incomplete") }
        let element = try ThriftStruct(&cursor)
        let repetition = try element.integer(3)
        self.element = element
        name = try element.string(4) ?? ""
        id = try element.integer(9).flatMap { Int32(exactly: $0) }
        isRepeated = repetition == SchemaNode.Repetition.repeated.rawValue
        firstColumn = columnCount
        position = parent ?? SchemaPosition(path: [])
        if parent != nil {
            guard position.path.count < ParquetSchema.depthMax else { throw .tooDeep }
            position.path.append(name)
            if repetition ?? 0 != 0 { position.definitionLevel += 1 }
            if isRepeated { position.repetitionLevel += 1 }
        }
        let childCount = try element.integer(5) ?? 0
        if childCount <= 0 { columnCount += 1 }
        guard columnCount <= ParquetSchema.columnsMax else { throw .tooManyColumns }
        for _ in 0..<max(childCount, 0) {
            children.append(try StoredField(&elements, parent: position, columnCount: &columnCount))
        }
    }

    var hasIDs: Bool { children.contains { $0.id != nil || $0.hasIDs } }

    /// The repeated child if this field has the form of a list or a map.
    var repeatedChild: StoredField? {
        children.count == 1 && children[0].isRepeated ? children[0] : nil
    }

    /// Whether this repeated field is itself the element of its list, as in the two-level lists of old writers.
    var isListElement: Bool { children.count != 1 || name == "array" || name.hasSuffix("_tuple") }

    /// Assigns IDs to the descendants by their names.
    mutating func assignIDs(_ mapping: [ParquetNameMapping]) {
        let element = mapping.first { $0.names.contains("element") }
        for index in children.indices {
            if children.count == 1, children[0].isRepeated {
                if let element, children[0].isListElement {
                    children[0].assign(element)
                } else if let element {
                    children[0].children[0].assign(element)
                } else {
                    children[0].assignIDs(mapping)
                }
            } else if let entry = mapping.first(where: {
                $0.names.contains(where: children[index].hasName)
            }) {
                children[index].assign(entry)
            }
        }
    }

    func hasName(_ other: String) -> Bool { name.utf8.elementsEqual(other.utf8) }

    private mutating func assign(_ entry: ParquetNameMapping) {
        id = entry.id
        assignIDs(entry.children)
    }
}

/// The ID of a field for files without field IDs. The children of a list or a map are `element`, `key` and `value`.
package struct ParquetNameMapping: Sendable {
    let names: [String]
    let id: Int32?
    let children: [ParquetNameMapping]

    package init(names: [String], id: Int32?, children: [ParquetNameMapping] = []) {
        (self.names, self.id, self.children) = (names, id, children)
    }
}

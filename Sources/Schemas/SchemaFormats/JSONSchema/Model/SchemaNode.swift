internal import Model
internal import Patterns
internal import TextFormats

/// A version of the JSON Schema specification.
enum JSONSchemaDraft: Comparable, Sendable {
    case draft4, draft6, draft7, draft2019, draft2020

    /// Returns nil if `uri` is not the address of a known meta-schema.
    init?(uri: String) {
        let path = uri.drop { $0 != "/" }.prefix { $0 != "#" }
        switch path {
        case "//json-schema.org/draft-04/schema": self = .draft4
        case "//json-schema.org/draft-06/schema": self = .draft6
        case "//json-schema.org/draft-07/schema": self = .draft7
        case "//json-schema.org/draft/2019-09/schema": self = .draft2019
        case "//json-schema.org/draft/2020-12/schema": self = .draft2020
        default: return nil
        }
    }
}

/// A value of the `type` keyword.
enum InstanceType: String, CaseIterable, Sendable {
    case string, integer, number, boolean, object, array, null
}

/// The position of a node in `SchemaGraph.nodes`.
typealias NodeID = Int

/// The keywords of one schema or subschema, in a form that is the same for all drafts.
final class SchemaNode: Sendable {
    let keywords: SubschemaKeywords

    init(_ keywords: SubschemaKeywords) { self.keywords = keywords }
}

/// The keywords of a `SchemaNode`. An absent keyword is nil or empty.
struct SubschemaKeywords: Sendable {
    /// The location of the subschema: the name of its document, followed by a JSON pointer.
    var location = "#"
    /// The position in `SchemaGraph.resources` of the nearest enclosing schema with an `$id`.
    var resource = 0
    var draft = JSONSchemaDraft.draft7
    /// True for the schema `false`.
    var rejectsEverything = false
    /// True if this node represents a meta-schema, and therefore accepts every valid schema of `draft`.
    var isMetaSchema = false

    var types: [InstanceType]?
    /// The values of `enum` and of `const`. An instance must be in each of these sets.
    var allowedValues: [AllowedValues] = []
    var defaultValue: JSONValue?
    var examples: [JSONValue] = []

    var references: [SubschemaReference] = []
    var allOf: [NodeID]?
    var anyOf: [NodeID]?
    var oneOf: [NodeID]?
    var not: NodeID?
    var condition: (if: NodeID, then: NodeID?, else: NodeID?)?

    var number: NumberKeywords?
    var string: StringKeywords?
    var array: ArrayKeywords?
    var object: ObjectKeywords?

    /// The subschemas that validation can reach from this schema.
    var children: [NodeID] {
        let single = [
            not, condition?.if, condition?.then, condition?.else, array?.rest, array?.ignoredRest,
            array?.contains,
            array?.unevaluated,
            object?.additional, object?.names, object?.unevaluated,
        ]
        let lists = [
            allOf, anyOf, oneOf, array?.prefix, references.map(\.target),
            object?.properties.map(\.node),
            object?.patterns.map(\.node), object?.dependentSchemas.map(\.node),
        ]
        return single.compactMap { $0 } + lists.flatMap { $0 ?? [] }
    }
}

struct AllowedValues: Sendable {
    let values: [JSONValue]
    let keys: Set<JSONEqualityKey>
    let keyBytes: Int

    init(_ values: [JSONValue]) {
        let keys = Set(values.map(JSONEqualityKey.init))
        (self.values, self.keys, keyBytes) = (values, keys, keys.reduce(0) { $0 + $1.bytes.count })
    }
}

/// A `$ref`, `$recursiveRef` or `$dynamicRef`.
struct SubschemaReference: Sendable {
    let uri: String
    let isDynamic: Bool
    var target: NodeID = SchemaGraph.anything
    /// The anchor to look for in the dynamic scope, or nil if the reference is static. The anchor is empty for
    /// `$recursiveRef`.
    var dynamicAnchor: String?
}

struct NumberKeywords: Sendable {
    var minimum, exclusiveMinimum, maximum, exclusiveMaximum, multipleOf: NumericBound?

    var bounds: [NumericBound] {
        [minimum, maximum, exclusiveMinimum, exclusiveMaximum, multipleOf].compactMap { $0 }
    }
}

struct SchemaPattern: Sendable {
    let text: String
    let compiled: SearchPattern
}

struct StringKeywords: Sendable {
    var minLength, maxLength: Int?
    var pattern: SchemaPattern?
}

struct ArrayKeywords: Sendable {
    /// The schemas of the first items: `prefixItems`, or `items` as an array.
    var prefix: [NodeID] = []
    /// The schema of the items after `prefix`: `items` or `additionalItems`.
    var rest: NodeID?
    /// The schema of `additionalItems` if `items` is not an array. Validation ignores this schema, but the
    /// compatibility rules compare it.
    var ignoredRest: NodeID?
    var contains, unevaluated: NodeID?
    var minItems, maxItems, minContains, maxContains: Int?
    var requiresUniqueItems = false
}

struct ObjectKeywords: Sendable {
    var properties: [(name: Identifier, node: NodeID)] = []
    var propertiesByName: [Identifier: NodeID] = [:]
    var patterns: [(pattern: SchemaPattern, node: NodeID)] = []
    /// The schemas of `additionalProperties`, `propertyNames` and `unevaluatedProperties`.
    var additional, names, unevaluated: NodeID?
    var required: [Identifier] = []
    var dependentRequired: [(name: Identifier, required: [Identifier])] = []
    var dependentSchemas: [(name: Identifier, node: NodeID)] = []
    var minProperties, maxProperties: Int?
}

/// A compiled JSON schema, including all subschemas that it refers to. References may form cycles.
struct SchemaGraph: Sendable {
    /// The node of the schema `true`, which also stands for an absent subschema.
    static let anything: NodeID = 0

    let nodes: [SchemaNode]
    let root: NodeID
    /// For each resource, the nodes of its dynamic anchors by name.
    let resources: [[String: NodeID]]
    /// Whether validation must track the evaluated items and properties.
    let hasUnevaluatedKeywords: Bool
}

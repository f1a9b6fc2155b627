internal import TextFormats

/// The `ruleSet` of a data contract. The registry validates, stores and merges rules, and clients run them.
struct RuleSet: Hashable, Sendable {
    /// The names of the rule lists, and the rule modes that each list allows.
    private static let lists: [(name: String, modes: [String])] = [
        ("migrationRules", ["UPGRADE", "DOWNGRADE", "UPDOWN"]),
        ("domainRules", ["WRITE", "READ", "WRITEREAD"]),
        ("encodingRules", ["WRITE", "READ", "WRITEREAD"]),
    ]

    /// The rules of each list, in the order of `lists`. The members of each rule are in a fixed order.
    private var rules: [[JSONValue]]
    /// The `enableAt` member, which specifies whether clients or servers run the rules.
    private var enableAt: JSONValue?

    init(_ json: JSONValue) throws(RegistryError) {
        guard json.members != nil else { throw .malformed("ruleSet", expected: "an object") }
        rules = try Self.lists.map { list throws(RegistryError) in
            guard let rules = (json.field(list.name) ?? .array([])).array,
                rules.allSatisfy({ $0.members != nil })
            else { throw .malformed(list.name, expected: "an array of objects") }
            return rules.map(Self.canonicalRule)
        }
        enableAt = json.field("enableAt")
    }

    private static func canonicalRule(_ rule: JSONValue) -> JSONValue {
        let tags = Set(rule["tags"]?.array?.compactMap(\.scalarText) ?? []).sorted()
        let parameters = (rule["params"]?.members ?? []).sorted { $0.name < $1.name }
        return JSONValue(fields: [
            "name": rule.field("name"), "doc": rule.field("doc"),
            "kind": rule.field("kind") ?? .string("TRANSFORM"),
            "mode": rule.field("mode") ?? .string("WRITEREAD"), "type": rule.field("type"),
            "tags": .nonEmpty(tags.map(JSONValue.string)),
            "params": parameters.isEmpty ? nil : .object(parameters), "expr": rule.field("expr"),
            "onSuccess": rule.field("onSuccess"), "onFailure": rule.field("onFailure"),
            "disabled": .bool(rule["disabled"]?.bool ?? false),
        ])
    }

    /// Throws if a client could not run a rule. Stored rule sets are not validated.
    func validate() throws(RegistryError) {
        for (list, rules) in zip(Self.lists, rules) {
            var names: Set<String> = []
            for rule in rules {
                let name = rule["name"]?.string ?? ""
                let problem: String? =
                    if name.isEmpty {
                        "has no name"
                    } else if !names.insert(name).inserted {
                        "has the name of an earlier rule"
                    } else if rule["type"]?.string?.isEmpty != false {
                        "has no type"
                    } else if !["TRANSFORM", "CONDITION"].contains(rule["kind"]?.string) {
                        "must have the kind TRANSFORM or CONDITION"
                    } else if !list.modes.contains(rule["mode"]?.string ?? "") {
                        "must have one of the modes \(list.modes.joined(separator: ", "))"
                    } else {
                        nil
                    }
                guard let problem else { continue }
                throw RegistryError(
                    .invalidRuleSet,
                    "Invalid ruleSet: the rule '\(name)' in \(list.name) \(problem).")
            }
        }
    }

    var json: JSONValue {
        let members = zip(Self.lists, rules).filter { !$1.isEmpty }.map {
            JSONValue.Member(name: $0.name, value: .array($1))
        }
        return JSONValue.object(members).adding(["enableAt": enableAt])
    }

    /// The bytes of the rule set that are hashed into the schema's GUID.
    var digestInput: [UInt8] {
        rules.joined().flatMap { $0.members ?? [] }.flatMap { member -> [UInt8] in
            if let flag = member.value.bool { return [flag ? 1 : 0] }
            let texts =
                member.value.array?.map(\.scalarText)
                ?? member.value.members?.flatMap { [$0.name, $0.value.scalarText] }
                ?? [member.value.scalarText]
            return texts.flatMap { ($0 ?? "").utf8 }
        }
    }

    /// Merges rule sets. A rule replaces the rule with the same name from an earlier set. Returns nil if every rule set
    /// is nil.
    static func merging(_ layers: RuleSet?...) -> RuleSet? {
        layers.compactMap { $0 }.reduce(nil) { (earlier: RuleSet?, layer) in
            guard var merged = earlier else { return layer }
            merged.rules = zip(merged.rules, layer.rules).map { old, new in
                let names = Set(new.map { $0["name"] })
                return old.filter { !names.contains($0["name"]) } + new
            }
            merged.enableAt = layer.enableAt ?? merged.enableAt
            return merged
        }
    }
}

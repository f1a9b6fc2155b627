/// A declaration that code outside the package can use.
struct PublicDeclaration {
    /// The file and the line, as `path:line`.
    let location: String
    /// The qualified name of the enclosing type, or an empty string for a top-level declaration.
    let typeName: String
    /// The constraints of the enclosing extension, such as ` where Value == Int`, or an empty string.
    let constraints: String
    /// The keyword that introduces the declaration, such as `func`.
    let keyword: String
    /// The declaration on one line, without its body.
    let signature: String
    let docstring: String
    let isThrowing: Bool

    /// Returns the public declarations in the files of one module.
    static func all(in files: [SourceTree.File]) -> [PublicDeclaration] {
        var scanner = DeclarationScanner()
        for file in files { scanner.scan(file) }
        return scanner.declarations.filter { !scanner.isHidden($0.typeName) }
    }
}

/// A scanner that finds declarations by their indentation, which the formatter guarantees. It also relies on the
/// formatter's rule that an extension has no access level.
private struct DeclarationScanner {
    private struct Scope {
        var indent = -4
        var keyword = ""
        var typeName = ""
        var constraints = ""
    }

    private static let typeKeywords: Set = ["struct", "class", "enum", "protocol", "actor"]
    private static let keywords = typeKeywords.union([
        "extension", "func", "init", "subscript", "var", "let", "case", "typealias",
        "associatedtype",
    ])
    private static let modifiers: Set = [
        "public", "open", "package", "internal", "fileprivate", "private", "static", "final",
        "mutating", "nonmutating", "consuming", "borrowing", "nonisolated", "convenience",
        "required", "override", "indirect", "lazy", "weak", "unowned", "prefix", "postfix",
    ]
    /// The words that do not affect how code uses a declaration.
    private static let omitted: Set = [
        "public", "@inlinable", "@usableFromInline", "@inline(__always)", "@inline(never)",
    ]

    private(set) var declarations: [PublicDeclaration] = []
    private var hiddenTypes: Set<String> = []
    private var scopes: [Scope] = []

    /// Returns true if the module declares the type or an enclosing type without public access.
    func isHidden(_ typeName: String) -> Bool {
        let parts = typeName.split(separator: ".")
        return parts.indices.contains { hiddenTypes.contains(parts[...$0].joined(separator: ".")) }
    }

    mutating func scan(_ file: SourceTree.File) {
        scopes = [Scope()]
        var (docstring, attributes, index) = ("", "", 0)
        while index < file.lines.count {
            let line = file.lines[index]
            let indent = line.indentation
            index += 1
            guard indent < line.utf8.count, indent <= scopes[scopes.count - 1].indent + 4 else {
                continue
            }
            let text = line.dropFirst(indent)
            if text.hasPrefix("///") { docstring += text.dropFirst(3) + "\n" }
            if text.hasPrefix("//") || text.hasPrefix("#") { continue }
            scopes.removeAll { $0.indent >= indent }
            let header = DeclarationHeader(file.lines[(index - 1)...], indent: indent)
            let location = "\(file.path):\(index)"
            index += header.lineCount - 1
            if header.isOnlyAttributes {
                attributes += header.text + " "
                continue
            }
            add(header, attributes: attributes, docstring: docstring, at: location)
            if !header.inlineBody.isEmpty, scopes.last?.indent == indent {
                let member = DeclarationHeader([header.inlineBody[...]], indent: indent + 4)
                add(member, attributes: "", docstring: "", at: location)
            }
            (docstring, attributes) = ("", "")
        }
    }

    private mutating func add(
        _ header: DeclarationHeader, attributes: String, docstring: String, at location: String
    ) {
        let scope = scopes[scopes.count - 1]
        let words = (attributes + header.text).split(separator: " ").map(String.init)
        let prefix = words.prefix { $0.hasPrefix("@") || Self.modifiers.contains($0.identifier) }
        guard let keyword = words.dropFirst(prefix.count).first?.identifier,
            Self.keywords.contains(keyword)
        else { return }
        let isPublic =
            prefix.contains("public") || prefix.contains("open") || scope.keyword == "protocol"
            || keyword == "case"
        var signature = words.filter { !Self.omitted.contains($0) && !$0.hasSuffix("(set)") }
            .joined(separator: " ")
        if keyword == "var" || keyword == "subscript" {
            signature += header.accessors(isSetterHidden: prefix.contains { $0.hasSuffix("(set)") })
        }
        var (typeName, constraints) = (scope.typeName, scope.constraints)
        if Self.typeKeywords.contains(keyword) || keyword == "extension" {
            let word = words[prefix.count + 1]
            let name =
                keyword == "extension" ? String(word.prefix { $0 != ":" }) : word.identifier
            typeName = scope.typeName.isEmpty ? name : "\(scope.typeName).\(name)"
            let clause = keyword == "extension" ? words.drop { $0 != "where" } : []
            constraints = clause.map { " " + $0 }.joined()
            scopes.append(
                Scope(
                    indent: header.indent, keyword: keyword, typeName: typeName,
                    constraints: constraints))
            if !isPublic, keyword != "extension" { hiddenTypes.insert(typeName) }
        }
        let addsConformance = keyword == "extension" && words[prefix.count + 1].hasSuffix(":")
        guard isPublic || addsConformance else { return }
        let isFunction = ["func", "init", "subscript"].contains(keyword)
        declarations.append(
            PublicDeclaration(
                location: location, typeName: typeName, constraints: constraints, keyword: keyword,
                signature: signature, docstring: docstring,
                isThrowing: isFunction ? header.declaresThrows : signature.hasSuffix("throws }")))
    }
}

extension String {
    /// The letters, digits and underscores at the start of the string.
    fileprivate var identifier: String {
        String(prefix { $0.isLetter || $0.isNumber || $0 == "_" })
    }
}

public import Model

/// A subject name and its context. If the name is empty, the value stands for the whole context.
public struct Subject: Hashable, Comparable, Sendable, CustomStringConvertible {
    static let defaultContext: Identifier = "."
    /// The context whose configuration and mode are the defaults of all contexts. This context has no subjects.
    static let globalContext: Identifier = ".__GLOBAL"
    /// The scope of the whole default context. Requests to `/config` and `/mode` without a subject apply to this scope.
    static let root = Subject(context: defaultContext, name: "")

    /// The name of the context, which starts with a dot.
    public let context: Identifier
    /// The subject name without its context.
    public let name: Identifier

    init(context: Identifier, name: Identifier) { (self.context, self.name) = (context, name) }

    /// Parses `name` or `:.context:name`. An unqualified name belongs to `context`.
    init(_ text: String, in context: Identifier = defaultContext) {
        let colon = UInt8(ascii: ":")
        guard text.utf8.starts(with: ":.".utf8) else {
            self.init(context: context, name: Identifier(text))
            return
        }
        let qualifier = text.utf8.dropFirst().prefix { $0 != colon }
        self.init(
            context: Identifier(String(decoding: qualifier, as: UTF8.self)),
            name: Identifier(
                String(decoding: text.utf8.dropFirst(qualifier.count + 2), as: UTF8.self)))
    }

    /// The qualified name. Subjects of the default context have no qualifier.
    public var description: String {
        context == Self.defaultContext ? name.text : ":\(context):\(name)"
    }

    /// The scope that covers this subject's whole context.
    var contextScope: Subject { Subject(context: context, name: "") }

    /// The topic whose ACLs apply to this subject (docs/design/schema-registry.md). The subjects `T-key` and `T-value`
    /// use the ACLs of topic `T`. Any other subject uses the topic with the same name as the subject. Bytes that are
    /// illegal in a topic name are replaced with `_`.
    var aclTopic: Identifier {
        var bytes = Array(description.utf8)
        if let suffix = ["-key", "-value"].first(where: { name.hasSuffix(Identifier($0)) }),
            bytes.count > suffix.utf8.count
        {
            bytes.removeLast(suffix.utf8.count)
        }
        let legal = bytes.prefix(249).map { Self.isNameByte($0) ? $0 : UInt8(ascii: "_") }
        return Identifier(String(decoding: legal, as: UTF8.self))
    }

    /// Throws if this subject cannot be the scope of a configuration or a mode.
    func validateAsScope() throws(RegistryError) {
        let hasControls = name.text.unicodeScalars.contains {
            $0.properties.generalCategory == .control
        }
        // Reject a name that starts with `:.`, because replaying its record would parse that prefix as a context.
        let isAmbiguous = context == Self.defaultContext && name.utf8.starts(with: ":.".utf8)
        guard !hasControls, !isAmbiguous, name != "__GLOBAL", name != "__EMPTY", name != "*",
            context.utf8.count <= 255, context.utf8.allSatisfy(Self.isNameByte)
        else { throw invalid }
    }

    /// Throws if schemas cannot be registered under this subject.
    func validate() throws(RegistryError) {
        try validateAsScope()
        guard !name.isEmpty, context != Self.globalContext else { throw invalid }
    }

    private var invalid: RegistryError {
        RegistryError(.invalidSubject, "The specified subject '\(self)' is not valid.")
    }

    private static func isNameByte(_ byte: UInt8) -> Bool {
        let character = Character(Unicode.Scalar(byte))
        return byte < 0x80
            && (character.isLetter || character.isNumber || "._-".contains(character))
    }

    public static func < (a: Subject, b: Subject) -> Bool {
        (a.context, a.name) < (b.context, b.name)
    }
}

struct SubjectVersion: Hashable, Comparable, Sendable {
    let subject: Subject
    let version: Int32

    static func < (a: Self, b: Self) -> Bool { (a.subject, a.version) < (b.subject, b.version) }
}

internal import Model
internal import SchemaFormats
internal import TextFormats

/// The result of checking a new schema against the versions of a subject.
struct CompatibilityReport {
    /// An incompatibility between the new schema and one existing version.
    private struct CompatibilityFinding {
        let difference: Incompatibility
        let version: Int32
        /// True if the new schema is the reader, and false if the existing version is the reader.
        let isBackward: Bool

        /// The finding in Confluent's message format. Tools parse the first three fields of the message.
        var message: String {
            let example = difference.example.map { ", example:'\($0)'" } ?? ""
            let reader = isBackward ? "the new schema" : "version \(version)"
            return
                "{\(difference.severity == .error ? "errorType" : "warningType"):'\(difference.kind)', "
                + "description:'\(difference.description)', additionalInfo:'\(difference.path)', "
                + "reader:'\(reader)'\(example), suggestion:'\(difference.suggestion)'}"
        }

        var json: JSONValue {
            JSONValue(fields: [
                "severity": .string(difference.severity == .error ? "error" : "warning"),
                "kind": .string(difference.kind), "path": .string(difference.path),
                "description": .string(difference.description),
                "example": difference.example.map(JSONValue.string),
                "suggestion": .string(difference.suggestion), "version": .integer(version),
                "direction": .string(isBackward ? "backward" : "forward"),
            ])
        }
    }

    private static let findingsMax = 100
    /// The maximum length in bytes of the old schema in a message, and of an example.
    private static let quotedBytesMax = 10_000

    private let config: SubjectConfig
    private var findings: [CompatibilityFinding] = []
    /// The newest version that the new schema is incompatible with. The check stops at this version.
    private var conflicting: StoredVersion?

    /// Checks `candidate` against the versions that the compatibility level selects from `versions`, which must be in
    /// ascending order.
    init(
        of candidate: CandidateSchema, against versions: [StoredVersion], config: SubjectConfig,
        handler: RequestHandler
    ) throws(RegistryError) {
        self.config = config
        let level = config.level ?? .backward
        func compatibilityGroup(_ content: SchemaContent) -> String? {
            config.group.flatMap { content.metadata?.properties[$0] }
        }
        let related = versions.filter {
            compatibilityGroup(candidate.content) == nil
                || compatibilityGroup($0.schema.content) == compatibilityGroup(candidate.content)
        }
        if config.validateFields == true {
            findings = Self.reservedFieldConflicts(of: candidate.content, after: related.last)
        }
        guard level != .none, findings.isEmpty else { return }
        for version in related.suffix(level.isTransitive ? .max : 1).reversed() where isCompatible {
            try handler.checkCancellation()
            try handler.authorizeReferences(
                of: version.schema.content, in: version.place.subject.context)
            let old: AnySchema
            do {
                old = try handler.store.parse(
                    version.schema.content, in: version.place.subject.context, isNew: false)
            } catch {
                throw .invalidSchema(
                    "Version \(version.version) of the subject cannot be parsed. Delete that version, or set the "
                        + "compatibility level to NONE. \(error)")
            }
            if level.checksBackward {
                collectIncompatibilities(
                    reader: candidate.parsed, writer: old, version, isBackward: true)
            }
            if level.checksForward {
                collectIncompatibilities(
                    reader: old, writer: candidate.parsed, version, isBackward: false)
            }
        }
    }

    private mutating func collectIncompatibilities(
        reader: AnySchema, writer: AnySchema, _ version: StoredVersion, isBackward: Bool
    ) {
        for var difference in reader.incompatibilities(
            reading: writer, policy: config.policy ?? .strict)
        {
            let isFirstError = difference.severity == .error && isCompatible
            if isFirstError { conflicting = version }
            guard isFirstError || findings.count < Self.findingsMax else { continue }
            if let example = difference.example, example.utf8.count > Self.quotedBytesMax {
                difference.example = nil
            }
            findings.append(
                CompatibilityFinding(
                    difference: difference, version: version.version, isBackward: isBackward))
        }
    }

    var isCompatible: Bool { !findings.contains { $0.difference.severity == .error } }

    /// The warnings about schema changes that are compatible but that change the meaning of data.
    var warnings: [String] { findings.filter { $0.difference.severity == .warning }.map(\.message) }

    /// The texts for the `messages` member of a verbose compatibility response.
    var messages: [String] {
        guard !isCompatible else { return warnings }
        var messages =
            findings.filter { $0.difference.severity == .error }.map(\.message) + warnings
        if let conflicting {
            let text = conflicting.schema.content.text.utf8
            let quoted = String(decoding: text.prefix(Self.quotedBytesMax), as: UTF8.self)
            messages.append("{oldSchemaVersion: \(conflicting.version)}")
            messages.append(
                "{oldSchema: '\(quoted)\(text.count > Self.quotedBytesMax ? "…" : "")'}")
        }
        let level = (config.level ?? .backward).rawValue
        return messages + [
            "{validateFields: '\(config.validateFields ?? false)', compatibility: '\(level)'}"
        ]
    }

    /// The findings as JSON objects, for `martlet schemas` and the console.
    var json: JSONValue { .array(findings.map(\.json)) }

    func rejectionError(subject: Subject) -> RegistryError {
        RegistryError(
            .incompatibleSchema,
            "Schema being registered is incompatible with an earlier schema for subject "
                + "\"\(subject)\", details: [\(messages.joined(separator: ", "))]")
    }

    /// Enforces the metadata property `confluent:reserved`: no field may use a reserved name, and a name that was
    /// reserved must stay reserved.
    private static func reservedFieldConflicts(
        of content: SchemaContent, after previous: StoredVersion?
    ) -> [CompatibilityFinding] {
        let reserved = content.metadata?.reservedFields ?? []
        let released = (previous?.schema.content.metadata?.reservedFields ?? []).subtracting(
            reserved)
        let differences =
            released.sorted().map {
                Incompatibility(
                    kind: "RESERVED_FIELD_REMOVED", path: $0,
                    description:
                        "The new schema has reserved field \($0) removed from its metadata "
                        + "which is present in the old schema's metadata.",
                    suggestion: "Keep \($0) in confluent:reserved.")
            }
            + reserved.intersection(content.topLevelFieldNames).sorted().map {
                Incompatibility(
                    kind: "FIELD_CONFLICTS_WITH_RESERVED_FIELD", path: $0,
                    description:
                        "The new schema has field that conflicts with the reserved field \($0).",
                    suggestion: "Give the field another name.")
            }
        return differences.prefix(findingsMax).map {
            CompatibilityFinding(difference: $0, version: previous?.version ?? 0, isBackward: true)
        }
    }
}

extension SchemaContent {
    /// The names of the fields of the top-level record, object or messages. The text must be canonical.
    fileprivate var topLevelFieldNames: [String] {
        guard type != .protobuf else {
            // Canonical text has one field per line, and indents each level by two spaces.
            return text.text.split(separator: "\n").compactMap { line in
                let words = line.split(separator: " ")
                guard line.prefix(while: { $0 == " " }).count == 2, words.first != "option",
                    let sign = words.firstIndex(of: "="), sign >= 2
                else { return nil }
                return String(words[sign - 1])
            }
        }
        let json: JSONValue
        do { json = try JSONValue(parsing: text.text, options: .init(depthMax: 1_024)) } catch {
            return []
        }
        return type == .avro
            ? json["fields"]?.array?.compactMap { $0["name"]?.string } ?? []
            : json["properties"]?.members?.map(\.name) ?? []
    }
}

extension RequestHandler {
    func testCompatibility() throws(RegistryError) -> EndpointReply {
        let subject = try authorizedSubject(for: .describe)
        var versions = store.liveVersions(of: subject)
        if request.parameters.count > 1 {
            let number = try requestedVersion()
            versions = store.version(number, of: subject).map { [$0] } ?? []
            guard !versions.isEmpty || number == SchemaStore.latest else {
                throw .versionNotFound(number)
            }
        }
        let (body, isVerbose) = (try parseSchemaBody(), request.isParameterTrue("verbose"))
        var candidate: CandidateSchema
        do {
            candidate = try self.parseCandidateSchema(
                SchemaContent(body), for: subject, isNew: true)
        } catch {
            guard isVerbose, error.code == .invalidSchema else { throw error }
            return EndpointReply(
                JSONValue(fields: [
                    "is_compatible": .bool(false), "messages": .array([.string(error.description)]),
                ]))
        }
        candidate.content = applyingMetadataAndRules(to: candidate.content, of: subject)
        let report = try CompatibilityReport(
            of: candidate, against: versions, config: effectiveConfig(of: subject), handler: self)
        return EndpointReply(
            JSONValue(fields: [
                "is_compatible": .bool(report.isCompatible),
                "messages": isVerbose ? .array(report.messages.map(JSONValue.string)) : nil,
                "findings": request.isParameterTrue("findings") ? report.json : nil,
            ]))
    }
}

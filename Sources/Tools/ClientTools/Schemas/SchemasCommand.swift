internal import RegistryClient
internal import SchemaFormats
internal import TextFormats
package import ToolKit

/// The `martlet schemas` tool, a command line for Martlet's and Confluent's schema registries.
package struct SchemasCommand: Tool {
    package static let name = "schemas"
    package static let summary =
        "List, register and check schemas, also against the records of a topic."
    package static let synopsis = "(list | get | register FILE | check FILE)"
    package static let scripts: [String] = []
    package static let maxPositionals = 2
    package static let helpExitCode = ExitCode.success
    package static let flags = [
        Flag(
            "url", .value("url"),
            "The registry. Default: $\(ToolDefaults.urlVariable), then \(ToolDefaults.url)."
        ),
        Flag(
            "user", .value("user:password"),
            "Credentials for the registry. Default: $\(ToolDefaults.userVariable)."),
        Flag("subject", .value("subject"), "The subject. With list: print its versions."),
        Flag(
            "topic", .value("topic"),
            "Use the subject TOPIC-value. With check: read the topic's records with the schema."),
        Flag("key", "With --topic: use the keys, and the subject TOPIC-key."),
        Flag(
            "schema-version", .value("number"),
            "With get or check: this version. Default: the latest."),
        Flag("id", .value("number"), "With get: the schema with this ID."),
        Flag(
            "type", .value("avro|json|protobuf"),
            "The format of FILE. Default: by its extension, .avsc, .json or .proto."),
        Flag(
            "reference", .values("name=subject:version"),
            "A schema that FILE refers to. Without :version, the latest."),
        Flag(
            "allow-new-subject",
            "With check: accept a valid schema although the subject does not exist yet."),
        Flag("normalize", "With register: normalize the schema."),
        Flag(
            "max-records", .value("number"),
            "With check --topic: read only the last records of each partition."),
        Flag.json(with: "list", "get", "register", "check"), Flag.bootstrapServer,
        Flag.commandConfig, Flag.timeout,
    ]

    let arguments: Arguments
    let host: ToolContext
    let registry: RegistryConnection

    package static func run(_ arguments: Arguments, on host: ToolContext) async throws(ToolFailure)
        -> Int32
    {
        guard let word = arguments.positionals.first, subcommands.contains(word) else {
            throw invalidSubcommand(arguments.positionals.first)
        }
        let needsFile = word == "register" || word == "check"
        guard arguments.positionals.count == (needsFile ? 2 : 1) else {
            throw .usage(
                needsFile
                    ? "\(word) needs the file of a schema."
                    : "\(word) takes no file. Use --subject.")
        }
        let command = SchemasCommand(
            arguments: arguments, host: host, registry: try RegistryConnection(arguments, on: host))
        switch word {
        case "list": try command.list()
        case "get": try command.get()
        case "register": return try command.register()
        default: return try await command.check()
        }
        return ExitCode.success
    }

    /// The subject that `--subject` or `--topic` selects.
    var subject: String? {
        arguments.value("subject")
            ?? arguments.value("topic").map { $0 + (arguments.has("key") ? "-key" : "-value") }
    }

    func requiredSubject() throws(ToolFailure) -> String {
        guard let subject else {
            throw .usage("Missing required argument \"[subject]\" or \"[topic]\"")
        }
        return subject
    }

    func version() throws(ToolFailure) -> String? {
        try arguments.number("schema-version", in: 1...Int64(Int32.max)).map { String($0) }
    }

    private func list() throws(ToolFailure) {
        var entries: [JSONValue] = []
        if let subject {
            for number in try registry.send("GET", ["subjects", subject, "versions"]).array ?? [] {
                entries.append(
                    try registry.send("GET", ["subjects", subject, "versions", number.text()]))
            }
        } else {
            entries = try latestVersions()
        }
        guard !arguments.isJSON else {
            return printJSON(["schemas": .array(entries.map(Self.summary))])
        }
        let rows =
            [["SUBJECT", "VERSION", "ID", "TYPE"]]
            + entries.map { entry in
                (Self.summary(of: entry).members ?? []).map { $0.value.string ?? $0.value.text() }
            }
        let widths = (0..<3).map { column in TextTable.width(rows.map { $0[column] }, least: 0) + 1
        }
        for line in TextTable.lines(rows, widths: widths) { host.output.line(line) }
    }

    /// Returns a summary of the latest version of each subject. A registry may return fewer entries than requested, or
    /// ignore the offset, so the list ends with the first page that has no new subject.
    private func latestVersions() throws(ToolFailure) -> [JSONValue] {
        var (entries, subjects, offset) = ([JSONValue](), Set<String?>(), 0)
        while true {
            // Small pages keep each response below the size limits of the registry and of the client.
            let query = [("latestOnly", "true"), ("offset", String(offset)), ("limit", "500")]
            let page = try registry.send("GET", ["schemas"], query: query).array ?? []
            let added = page.filter { subjects.insert($0["subject"]?.string).inserted }
            guard !added.isEmpty else { return entries }
            entries += added.map(Self.summary)
            offset += page.count
        }
    }

    private static func summary(of entry: JSONValue) -> JSONValue {
        JSONValue(fields: [
            "subject": entry["subject"] ?? .null, "version": entry["version"] ?? .null,
            "id": entry["id"] ?? .null,
            "schemaType": entry["schemaType"] ?? .string(SchemaType.avro.rawValue),
        ])
    }

    private func get() throws(ToolFailure) {
        let entry: JSONValue
        if let id = try arguments.number("id", in: 0...Int64(Int32.max)) {
            entry = try registry.send(
                "GET", ["schemas", "ids", String(id)],
                query: subject.map { [("subject", $0)] } ?? [])
        } else {
            entry = try registry.send(
                "GET", ["subjects", try requiredSubject(), "versions", try version() ?? "latest"])
        }
        host.output.line(arguments.isJSON ? entry.text() : entry["schema"]?.string ?? "")
    }

    private func register() throws(ToolFailure) -> Int32 {
        let (subject, definition) = (try requiredSubject(), try definition())
        let verdict = try verdict(of: definition, subject: subject, version: nil)
        let registered: RegisteredSchema
        do {
            let normalize = arguments.has("normalize")
            _ = try registry.client.register(definition, subject: subject, normalize: normalize)
            registered = try registry.client.lookUp(
                definition, subject: subject, normalize: normalize)
        } catch {
            guard [409, 40901].contains(error.errorCode), !verdict.isCompatible else {
                throw registry.failure(error)
            }
            if arguments.isJSON {
                host.output.line(verdict.json.text())
            } else {
                host.output.diagnostic(verdict.lines)
            }
            return ExitCode.failure
        }
        if arguments.isJSON {
            printJSON([
                "subject": .string(registered.subject),
                "version": .integer(registered.version),
                "id": .integer(registered.id),
                "findings": .array(verdict.isCompatible ? verdict.findings : []),
            ])
        } else {
            if verdict.isCompatible, !verdict.findings.isEmpty {
                host.output.diagnostic(verdict.findingLines)
            }
            host.output.line(
                "Registered \(registered.subject) version \(registered.version) with ID \(registered.id)."
            )
        }
        return ExitCode.success
    }

    private func check() async throws(ToolFailure) -> Int32 {
        let (subject, definition) = (try requiredSubject(), try definition())
        let (version, absence) = (try version(), try registry.describeIfMissing(subject))
        if let absence, version != nil { throw .failed(absence) }
        let verdict = try verdict(of: definition, subject: subject, version: version)
        let records =
            arguments.has("topic")
            ? try await checkRecords(with: definition, subject: subject) : nil
        // With only --topic, the records decide. A schema may be fit for them although old versions allow others.
        let isSubjectChecked = arguments.has("subject")
        let isRejectedAsMissing =
            isSubjectChecked && absence != nil && !arguments.has("allow-new-subject")
        if arguments.isJSON {
            var members = verdict.json.members ?? []
            members.append(.init(name: "subjectExists", value: .bool(absence == nil)))
            if let records { members.append(.init(name: "records", value: records.json)) }
            host.output.line(JSONValue.object(members).text())
        } else {
            let lines = absence == nil || !verdict.isCompatible ? verdict.lines : []
            let note = isRejectedAsMissing ? nil : absence.map { [$0] }
            for line in (note ?? []) + lines + (records?.lines ?? []) { host.output.line(line) }
        }
        if let absence, isRejectedAsMissing {
            throw .failed(absence + "\nIf the subject is new, pass --allow-new-subject.")
        }
        let isSubjectFine = verdict.isCompatible || !isSubjectChecked
        return isSubjectFine && records?.isReadable != false ? ExitCode.success : ExitCode.failure
    }

    private func verdict(of definition: SchemaDefinition, subject: String, version: String?)
        throws(ToolFailure) -> CompatibilityVerdict
    {
        let references = definition.references.map {
            JSONValue(fields: [
                "name": .string($0.name), "subject": .string($0.subject),
                "version": .integer($0.version),
            ])
        }
        let response = try registry.send(
            "POST",
            ["compatibility", "subjects", subject, "versions"] + (version.map { [$0] } ?? []),
            query: [("verbose", "true"), ("findings", "true")],
            body: JSONValue(fields: [
                "schema": .string(definition.text), "schemaType": .string(definition.type.rawValue),
                "references": .array(references),
            ]))
        return CompatibilityVerdict(response, subject: subject)
    }

    /// Reads FILE, and the flags that describe it.
    private func definition() throws(ToolFailure) -> SchemaDefinition {
        let path = arguments.positionals[1]
        let extensions: [(String, SchemaType)] = [
            (".avsc", .avro), (".json", .json), (".proto", .protobuf),
        ]
        let named = arguments.value("type").map { SchemaType(rawValue: $0.uppercased()) }
        guard let type = named ?? extensions.first(where: { path.hasSuffix($0.0) })?.1 else {
            throw .usage("The format of \(path) is unknown. Pass --type avro, json or protobuf.")
        }
        var references: [SchemaReference] = []
        for text in arguments.values("reference") {
            guard let sign = text.lastIndex(of: "=") else {
                throw .usage("--reference \(text) must have the form name=subject:version.")
            }
            let target = text[sign...].dropFirst()
            let version = target.lastIndex(of: ":").flatMap { colon in
                Int32(target[colon...].dropFirst()).map { (colon, $0) }
            }
            references.append(
                SchemaReference(
                    name: String(text[..<sign]),
                    subject: String(target[..<(version?.0 ?? target.endIndex)]),
                    version: version?.1 ?? -1))
        }
        return SchemaDefinition(
            type: type, text: try host.text(ofFile: path), references: references)
    }

    private func printJSON(_ fields: KeyValuePairs<String, JSONValue?>) {
        host.output.line(JSONValue(fields: fields).text())
    }
}

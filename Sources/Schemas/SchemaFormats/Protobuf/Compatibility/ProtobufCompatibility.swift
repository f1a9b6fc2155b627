internal import TextFormats

/// The compatibility check of a reader's Protobuf schema against a writer's schema, by the rules of Confluent's
/// registry.
///
/// Messages are matched by name and fields by number. Imported messages are compared if a field uses them.
struct ProtobufCompatibility {
    /// The maximum number of reported differences.
    static let findingsMax = 100
    /// The maximum number of messages and fields that one check compares. The limit is needed because one message can
    /// be compared with many messages of the same name in other packages.
    private static let comparisonsMax = 1_000_000
    /// The sets of scalar types that have the same encoding.
    private static let interchangeable: [Set<ProtobufField.Kind>] = [
        [.int32, .int64, .uint32, .uint64, .bool, .enumeration], [.sint32, .sint64],
        [.string, .bytes],
        [.fixed32, .sfixed32], [.fixed64, .sfixed64],
    ]

    private let writerTypes: ProtobufTypes
    private let readerTypes: ProtobufTypes
    private var findings: [Incompatibility] = []
    private var pending: [(writer: ProtobufMessage, reader: ProtobufMessage, path: String)] = []
    private var scheduled: Set<[String]> = []

    static func findIncompatibilities(
        writer: (file: ProtobufFile, types: ProtobufTypes),
        reader: (file: ProtobufFile, types: ProtobufTypes)
    ) -> [Incompatibility] {
        var check = ProtobufCompatibility(writerTypes: writer.types, readerTypes: reader.types)
        if writer.file.package != reader.file.package {
            let (old, new) = (writer.file.package ?? "(none)", reader.file.package ?? "(none)")
            check.addFinding(
                "PACKAGE_CHANGED", at: "#/",
                "The package is \(old) in the writer's schema and \(new) in the reader's.",
                example: writer.file.messages.first.map {
                    check.exampleJSON(of: $0, with: Array($0.fields.prefix(3)))
                },
                fix: "Keep the package, or register the schema under a new subject.")
        }
        check.matchMessagesByName(writer.file.messages, reader.file.messages, path: "#")
        var (next, comparisons) = (0, 0)
        while next < check.pending.count, check.findings.count < findingsMax {
            let (writer, reader, path) = check.pending[next]
            next += 1
            comparisons += [writer, reader].reduce(1) { $0 + $1.fields.count + $1.messages.count }
            guard comparisons <= comparisonsMax, !SchemaCancellation.isCancelled else {
                check.addFinding(
                    "SCHEMA_TOO_COMPLEX", at: "#/",
                    "The schemas have too many combinations of messages to be compared.",
                    example: nil,
                    fix:
                        "Give the messages of different packages distinct names, or split the schema."
                )
                break
            }
            check.compareMessages(writer, reader, path: path)
        }
        return check.findings
    }

    private init(writerTypes: ProtobufTypes, readerTypes: ProtobufTypes) {
        self.writerTypes = writerTypes
        self.readerTypes = readerTypes
    }

    private mutating func matchMessagesByName(
        _ writers: [ProtobufMessage], _ readers: [ProtobufMessage], path: String
    ) {
        let readersByName = Dictionary(readers.map { ($0.name, $0) }) { first, _ in first }
        for writer in writers where !writer.isMapEntry {
            guard let reader = readersByName[writer.name] else {
                addFinding(
                    "MESSAGE_REMOVED", at: "\(path)/\(writer.name)",
                    "The reader's schema is missing the message \(writer.fullName).",
                    example: exampleJSON(of: writer, with: Array(writer.fields.prefix(3))),
                    fix:
                        "Keep the message, and mark it with `option deprecated = true;` if it is no longer used."
                )
                continue
            }
            scheduleComparison(writer, reader, path: "\(path)/\(writer.name)")
        }
    }

    private mutating func scheduleComparison(
        _ writer: ProtobufMessage, _ reader: ProtobufMessage, path: String
    ) {
        if scheduled.insert([writer.fullName, reader.fullName]).inserted {
            pending.append((writer, reader, path))
        }
    }

    private mutating func compareMessages(
        _ writer: ProtobufMessage, _ reader: ProtobufMessage, path: String
    ) {
        matchMessagesByName(writer.messages, reader.messages, path: path)
        // A oneof is not reported as removed if the reader has a oneof with the same name or with one of its fields.
        let readerOneofs = Set(reader.oneofs.map(\.name)).union(
            writer.oneofs.filter {
                $0.fields.contains { reader.field(number: $0.number)?.oneof != nil }
            }.map(\.name))
        for field in writer.fields {
            let site = FieldLocation(message: writer, field: field, path: "\(path)/\(field.number)")
            if let other = reader.field(number: field.number) {
                compareTypes(field, other, at: site)
                compareFieldLabels(other, at: site)
            } else if field.label == .required {
                addFinding(
                    "REQUIRED_FIELD_REMOVED", site,
                    "is required, but the reader's schema does not have it",
                    fix:
                        "Keep the field, because a consumer that requires the field rejects records without it."
                )
            } else if let oneof = field.oneof.map({ writer.oneofs[$0].name }),
                readerOneofs.contains(oneof)
            {
                addFinding(
                    "ONEOF_FIELD_REMOVED", site,
                    "is missing from the reader's oneof \(oneof), which would appear unset",
                    fix: "Keep the field in the oneof, and mark it with `[deprecated = true]`.")
            }
        }
        for field in reader.requiredFields where writer.field(number: field.number) == nil {
            addFinding(
                "REQUIRED_FIELD_ADDED", at: "\(path)/\(field.number)",
                "The reader's schema requires the field \(reader.fullName).\(field.name), "
                    + "which the writer's schema lacks.",
                example: exampleJSON(of: writer, with: []), fix: "Declare the field as optional.")
        }
        compareOneofs(writer, reader, path: path)
    }

    private mutating func compareTypes(
        _ old: ProtobufField, _ new: ProtobufField, at site: FieldLocation
    ) {
        let (oldEntry, newEntry) = (writerTypes.mapEntry(of: old), readerTypes.mapEntry(of: new))
        if let oldEntry, let newEntry {
            compareTypes(oldEntry.key, newEntry.key, at: site)
            compareTypes(oldEntry.value, newEntry.value, at: site)
            return
        }
        let (oldMessage, newMessage) = (writerTypes.message(of: old), readerTypes.message(of: new))
        let kind: String
        if let oldMessage, let newMessage, oldEntry == nil, newEntry == nil, old.kind == new.kind {
            // Treat messages with the same local name as the same type, even if the file or the package differs.
            guard oldMessage.localName != newMessage.localName else {
                return scheduleComparison(oldMessage, newMessage, path: "#/\(oldMessage.fullName)")
            }
            kind = "FIELD_NAMED_TYPE_CHANGED"
        } else if oldMessage != nil || newMessage != nil {
            kind = "FIELD_KIND_CHANGED"
        } else if old.kind == new.kind
            || Self.interchangeable.contains(where: { $0.isSuperset(of: [old.kind, new.kind]) })
        {
            return
        } else {
            kind = "FIELD_SCALAR_KIND_CHANGED"
        }
        let (from, to) = (
            oldEntry == nil ? old.typeDescription : "map",
            newEntry == nil ? new.typeDescription : "map"
        )
        addFinding(
            kind, site, "has the type \(from) in the writer's schema and \(to) in the reader's",
            fix:
                "Add a field with a new number for the new type, and reserve the number \(site.field.number)."
        )
    }

    private mutating func compareFieldLabels(_ new: ProtobufField, at site: FieldLocation) {
        let old = site.field
        let isExplicitChange = old.label != new.label && old.label != .none && new.label != .none
        if isExplicitChange, old.kind.isPackable, new.kind.isPackable {
            addFinding(
                "FIELD_NUMERIC_LABEL_CHANGED", site,
                "is \(old.label) in the writer's schema and \(new.label) in the reader's",
                fix: "Keep the field's label, or add a field with a new number.")
        }
        let (oldScale, newScale) = (Self.decimalScale(of: old), Self.decimalScale(of: new))
        if let oldScale, let newScale, oldScale != newScale {
            addFinding(
                "DECIMAL_SCALE_CHANGED", site,
                "has the scale \(oldScale) in the writer's schema and \(newScale) in the reader's",
                fix: "Add a field with a new number for the new scale.", severity: .warning)
        }
    }

    /// Returns the `scale` parameter of the field's `confluent.field_meta` option.
    private static func decimalScale(of field: ProtobufField) -> String? {
        let parameters = field.options.filter { $0.name == "(confluent.field_meta)" }.flatMap {
            $0.value.values(of: "params")
        }
        return parameters.first { $0.values(of: "key").first?.text == "scale" }?.values(of: "value")
            .first?.text
    }

    /// Reports fields that the writer can set together but that the reader has moved into a single oneof. The reader
    /// would keep only one of these fields.
    private mutating func compareOneofs(
        _ writer: ProtobufMessage, _ reader: ProtobufMessage, path: String
    ) {
        let writerOneofs = Dictionary(writer.oneofs.map { ($0.name, $0) }) { first, _ in first }
        for oneof in reader.oneofs {
            let known = oneof.fields.compactMap { writer.field(number: $0.number) }
            let group = writerOneofs[oneof.name]?.fields.first ?? known.first { $0.oneof != nil }
            guard let other = group ?? known.last,
                let first = known.first(where: {
                    $0.number != other.number && ($0.oneof == nil || $0.oneof != other.oneof)
                })
            else { continue }
            addFinding(
                group == nil
                    ? "MULTIPLE_FIELDS_MOVED_TO_ONEOF" : "FIELD_MOVED_TO_EXISTING_ONEOF",
                at: "\(path)/\(oneof.name)",
                "The writer can set both \(first.name) and \(other.name) of \(writer.fullName), but the reader's oneof "
                    + "\(oneof.name) keeps only one field.",
                example: exampleJSON(of: writer, with: [first, other]),
                fix:
                    "Leave \(first.name) outside the oneof, and give the members of the oneof new numbers."
            )
        }
    }

    // MARK: Reporting

    private struct FieldLocation {
        let message: ProtobufMessage
        let field: ProtobufField
        let path: String
    }

    private mutating func addFinding(
        _ kind: String, _ site: FieldLocation, _ predicate: String, fix: String,
        severity: Incompatibility.Severity = .error
    ) {
        // Warnings may use only half of the limit, so that they never displace errors.
        guard findings.count < (severity == .error ? Self.findingsMax : Self.findingsMax / 2) else {
            return
        }
        let subject =
            "The field \(site.message.fullName).\(site.field.name) (number \(site.field.number))"
        findings.append(
            Incompatibility(
                kind: kind, path: site.path, description: "\(subject) \(predicate).",
                example: exampleJSON(of: site.message, with: [site.field]), suggestion: fix,
                severity: severity))
    }

    private mutating func addFinding(
        _ kind: String, at path: String, _ description: String, example: String?, fix: String
    ) {
        guard findings.count < Self.findingsMax else { return }
        findings.append(
            Incompatibility(
                kind: kind, path: path, description: description, example: example, suggestion: fix)
        )
    }

    /// Returns a record of the writer's `message` in which `fields` and the required fields are set.
    private func exampleJSON(of message: ProtobufMessage, with fields: [ProtobufField]) -> String {
        findings.count < Self.findingsMax
            ? ProtobufSampleGenerator(types: writerTypes).sampleMessage(message, with: fields)
                .text() : ""
    }
}

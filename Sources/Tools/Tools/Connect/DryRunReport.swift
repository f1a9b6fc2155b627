internal import ConnectCore
internal import TextFormats

/// The result of `martlet connect dry-run`.
struct DryRunReport {
    /// The validation errors, each with the name of its setting.
    let errors: [(setting: String, message: String)]
    /// One message for each setting that has no effect or is probably misspelled.
    let warnings: [String]
    /// The sample record at the input and after each transform, as `POST /dry-run` returns them.
    var steps: [JSONValue] = []

    /// - Parameter validation: The response of the validation endpoint for `settings`.
    init(validation: JSONValue, of settings: JobSettings) {
        let values = (validation["configs"]?.array ?? []).compactMap { $0["value"] }
        errors = values.flatMap { value in
            (value["errors"]?.array ?? []).map { (value["name"]?.string ?? "", $0.string ?? "") }
        }
        let reported = validation["warnings"]?.array ?? []
        // A Java worker reports no warnings, and its plug-ins also read settings that they do not list. Therefore, the
        // tool itself reports only a name that resembles the name of an unset setting.
        let known = (values + reported).compactMap { $0["name"]?.string }
        let unset = known.filter { settings[$0] == nil }
        let misspelled = Set(settings.keys).subtracting(known).sorted().compactMap { name in
            EditDistance.levenshtein.nearest(to: name, among: unset, limit: 2)
                .map { "The setting \(name) is unknown. Did you mean \($0)?" }
        }
        warnings = reported.compactMap { $0["message"]?.string } + misspelled
    }

    var succeeded: Bool { errors.isEmpty && steps.last?["outcome"]?.string != "failed" }

    var json: JSONValue {
        let errors = errors.map {
            JSONValue(fields: ["setting": .string($0.setting), "message": .string($0.message)])
        }
        return JSONValue(fields: [
            "errors": .array(errors), "warnings": .array(warnings.map(JSONValue.string)),
            "steps": .array(steps),
        ])
    }

    /// The text output: the validation result, followed by the parts of the record that each transform changed.
    var lines: [String] {
        var lines =
            errors.isEmpty
            ? ["The configuration is valid."] : errors.map { "\($0.setting): \($0.message)" }
        lines += warnings.map { "Warning: \($0)" }
        var previous = JSONValue.null
        for step in steps {
            let className = step["class"]?.string.map { " (\($0))" } ?? ""
            lines += [
                "", "\(step["name"]?.string ?? "")\(className): \(step["outcome"]?.string ?? "")",
            ]
            if let error = step["error"]?.string { lines.append("  \(error)") }
            guard let record = step["record"], let parts = record.members else { continue }
            for part in parts where Self.isShown(part, before: previous[part.name]) {
                let isSchema = part.name.hasSuffix("Schema") && part.value != .null
                let text =
                    isSchema ? Self.summary(of: part.value, isNested: false) : part.value.text()
                lines.append("  \(part.name): \(text)")
            }
            previous = record
        }
        return lines
    }

    /// Returns a schema in a short notation, such as `Order {id: int32, tags: [string], paid: Timestamp?}`. A nested
    /// schema that has a name is shown by the last part of that name.
    private static func summary(of schema: JSONValue, isNested: Bool = true) -> String {
        let name = schema["name"]?.string?.split(separator: ".").last.map(String.init)
        var text = name ?? schema["type"]?.string ?? ""
        if let fields = schema["fields"]?.array, name == nil || !isNested {
            let members = fields.map { "\($0["field"]?.string ?? ""): \(summary(of: $0))" }
            text = (name.map { $0 + " " } ?? "") + "{\(members.joined(separator: ", "))}"
        } else if let items = schema["items"] {
            text = "[\(summary(of: items))]"
        } else if let keys = schema["keys"], let values = schema["values"] {
            text = "[\(summary(of: keys)): \(summary(of: values))]"
        }
        return schema["optional"]?.bool == true ? text + "?" : text
    }

    private static func isShown(_ part: JSONValue.Member, before: JSONValue?) -> Bool {
        if part.name == "value" { return true }
        return before.map { $0 != part.value } ?? (part.value != .null && part.value != .array([]))
    }
}

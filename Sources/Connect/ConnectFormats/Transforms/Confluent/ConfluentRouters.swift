internal import ConnectAPI
internal import TimeFormats

/// The transform that takes a record's topic from its key, its value or a header.
final class ExtractTopic: Transformation {
    private enum Part: String, CaseIterable {
        case key = "Key"
        case value = "Value"
        case header = "Header"
    }

    private enum FieldFormat: String, CaseIterable {
        case jsonPath = "JSON_PATH"
        case plain = "PLAIN"
    }

    private static let field = ConfigKey.string(
        "field", default: "",
        "The field or the header that holds the topic. If empty, the whole key or value is the topic."
    )
    private static let format = ConfigKey<FieldFormat>.choice(
        "field.format", default: .jsonPath, "Whether a field that starts with $ is a JSON path.")
    private static let skipsMissing = ConfigKey.boolean(
        "skip.missing.or.null", default: false,
        "Whether a record without the field keeps its topic. Otherwise such a record is an error.")
    static let plugins = Part.allCases.map { part in
        Plugin(
            PluginDescriptor(
                confluentTransform: "ExtractTopic$\(part.rawValue)",
                "Takes the topic from the record's contents.", [field, format, skipsMissing]),
            .transformation { config throws(ConnectError) in try ExtractTopic(config, part: part) })
    }

    private let part: Part
    private let name: String
    private let path: JSONPath
    private let skipsMissing: Bool

    private init(_ config: Config, part: Part) throws(ConnectError) {
        let name = config[Self.field]
        (self.part, self.name, skipsMissing) = (part, name, config[Self.skipsMissing])
        guard part != .header || !name.isEmpty else {
            throw ConnectError(
                .config, "ExtractTopic$Header needs the header's name in the setting field.")
        }
        if part != .header, config[Self.format] == .jsonPath, name.hasPrefix("$") {
            do { path = try JSONPathParser.parse(name) } catch {
                throw ConnectError(.config, error.reason)
            }
        } else {
            path = JSONPath(steps: name.isEmpty ? [] : [.member(name)])
        }
    }

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        let found: Value? =
            switch part {
            case .key: try path.select(from: record.key.value)?.first
            case .value: try path.select(from: record.value.value)?.first
            case .header: record.headers.last { $0.key == name }?.value.value
            }
        guard let found, !found.isNull else {
            guard !skipsMissing else { return record }
            throw ConnectError(
                .data,
                "ExtractTopic has found no topic, because the field '\(name)' is missing or null.",
                remedy: "To keep the topic of such records, set skip.missing.or.null=true.")
        }
        guard found.kind?.isPrimitive == true else {
            throw found.unsupportedTypeError(by: "ExtractTopic", expected: "a string or a number")
        }
        var result = record
        result.topic =
            if case .bytes(let bytes) = found { String(decoding: bytes, as: UTF8.self) } else {
                found.javaText
            }
        return result
    }
}

/// The transform that adds a time from the record's value, formatted in UTC, to the record's topic name.
final class MessageTimestampRouter: Transformation {
    private static let template = ConfigKey.string(
        "topic.format", default: "${topic}-${timestamp}",
        "The format of the new topic name, which may contain ${topic} and ${timestamp}."
    ).limitedAsTopicTemplate()
    private static let fields = ConfigKey.list(
        "message.timestamp.keys",
        "The fields that may hold the time. The first field that has a value is used."
    ).require("The list must not be empty.") { !$0.isEmpty }
    private static let inputFormat = ConfigKey.string(
        "message.timestamp.format", default: "yyyy.MM.dd", "The pattern of the time in the field."
    ).map { pattern throws(InvalidValue) in try DateFormat(setting: pattern) }
    private static let outputFormat = ConfigKey.string(
        "topic.timestamp.format", default: "yyyy.MM.dd",
        "The pattern of the time in the topic name."
    ).map { pattern throws(InvalidValue) in try DateFormat(setting: pattern) }
    static let plugin = Plugin(
        PluginDescriptor(
            confluentTransform: "MessageTimestampRouter",
            "Adds a time from the record's value to its topic.",
            [template, fields, inputFormat, outputFormat]),
        .transformation { MessageTimestampRouter($0) })

    private let template: TextTemplate
    private let fields: [String]
    private let formats: (input: DateFormat, output: DateFormat)

    private init(_ config: Config) {
        template = TextTemplate(config[Self.template], placeholders: ["topic", "timestamp"])
        fields = config[Self.fields]
        formats = (config[Self.inputFormat], config[Self.outputFormat])
    }

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        let value = fields.compactMap(record.value.value.member).first { !$0.isNull }
        guard let value, let time = value.epochMillis ?? formats.input.parse(value.javaText) else {
            throw ConnectError(
                .data,
                "MessageTimestampRouter has found no time with the pattern '\(formats.input.pattern)'.",
                remedy: "Check message.timestamp.keys and message.timestamp.format.")
        }
        var result = record
        result.topic = template.render([record.topic, formats.output.format(time)])
        return result
    }
}

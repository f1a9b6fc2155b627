internal import ConnectAPI
internal import Patterns
internal import TimeFormats

/// A regular expression for topic names with a cache of results, because a task has few topics and many records.
struct TopicMatcher {
    private static let resultsMax = 10_000

    private let pattern: CapturingPattern
    private let replacement: Replacement
    private var results: [String: String?] = [:]

    static func regexConfigKey(_ name: String, _ documentation: String) -> ConfigKey<
        CapturingPattern
    > {
        ConfigKey.string(name, documentation).importance(.high).map { text throws(InvalidValue) in
            do throws(PatternError) { return try CapturingPattern(text) } catch {
                throw InvalidValue("The regular expression is invalid: \(error)")
            }
        }
    }

    init(_ pattern: CapturingPattern, replacement: String = "") {
        self.pattern = pattern
        self.replacement = Replacement(replacement, for: pattern)
    }

    /// Returns `topic` with its first match replaced, or nil unless the pattern matches the whole name.
    mutating func rewrite(_ topic: String) throws(ConnectError) -> String? {
        if let known = results[topic] { return known }
        if results.count >= Self.resultsMax { results.removeAll() }
        do {
            let result =
                try pattern.matches(topic)
                ? try pattern.replacing(in: topic, with: replacement, all: false) : nil
            results[topic] = .some(result)
            return result
        } catch {
            throw ConnectError(
                .data, "The regular expression cannot be applied to the topic \(topic): \(error)",
                remedy: "Simplify the regular expression.")
        }
    }
}

/// The transform that renames the topics that match a regular expression.
final class RegexRouter: Transformation {
    private static let regex = TopicMatcher.regexConfigKey(
        "regex", "The regular expression, which must match the whole topic.")
    private static let replacement = ConfigKey.string(
        "replacement", "The new topic name, in which $1 refers to the first group of regex."
    ).limitedAsTopicTemplate()
    static let plugin = Plugin(
        PluginDescriptor(
            transform: "RegexRouter", "Renames topics with a regular expression.",
            [regex, replacement]),
        .transformation { RegexRouter($0) })

    private var matcher: TopicMatcher

    private init(_ config: Config) {
        matcher = TopicMatcher(config[Self.regex], replacement: config[Self.replacement])
    }

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        var result = record
        result.topic = try matcher.rewrite(record.topic) ?? record.topic
        return result
    }
}

/// The transform that adds the record's timestamp, formatted in UTC, to the record's topic name.
final class TimestampRouter: Transformation {
    private static let template = ConfigKey.string(
        "topic.format", default: "${topic}-${timestamp}",
        "The format of the new topic name, which may contain ${topic} and ${timestamp}."
    ).limitedAsTopicTemplate()
    private static let format = ConfigKey.string(
        "timestamp.format", default: "yyyyMMdd", "The SimpleDateFormat pattern of the timestamp."
    ).map { pattern throws(InvalidValue) in try DateFormat(setting: pattern) }
    static let plugin = Plugin(
        PluginDescriptor(
            transform: "TimestampRouter", "Adds the record's timestamp to its topic.",
            [template, format]),
        .transformation { TimestampRouter($0) })

    private let template: TextTemplate
    private let format: DateFormat

    private init(_ config: Config) {
        template = TextTemplate(config[Self.template], placeholders: ["topic", "timestamp"])
        format = config[Self.format]
    }

    func apply(_ record: ConnectRecord) throws(ConnectError) -> ConnectRecord? {
        guard let timestamp = record.timestamp else {
            throw ConnectError(.data, "TimestampRouter received a record without a timestamp.")
        }
        var result = record
        result.topic = template.render([record.topic, format.format(timestamp)])
        return result
    }
}

package import Model
internal import TimeFormats

/// The value of `--date-format`, in the pattern syntax of Java's `SimpleDateFormat`. It formats times in UTC.
package struct DatePattern: Sendable {
    private let format: DateFormat

    init(_ pattern: String) throws(ToolFailure) {
        do { format = try DateFormat(pattern) } catch { throw .usage(error.reason) }
    }

    package func render(_ time: Timestamp) -> String { format.format(time.rawValue) }

    /// Parses `--date-format`. Returns nil if the flag is absent.
    package static func parse(from arguments: Arguments) throws(ToolFailure) -> DatePattern? {
        guard let pattern = arguments.value("date-format") else { return nil }
        return try DatePattern(pattern)
    }
}

extension DatePattern? {
    /// Formats `time` with the pattern or, if there is no pattern, in the default format of Kafka's performance tools.
    package func render(_ time: Timestamp) -> String {
        self?.render(time) ?? TimestampFormat.render(time)
    }
}

public import Bytes

/// A writer of the Prometheus text exposition format, version 0.0.4.
public struct PrometheusWriter: ~Copyable {
    public typealias Labels = [(name: String, value: String)]

    public enum MetricType: String, Sendable {
        case counter, gauge, summary
    }

    /// The Content-Type of the page.
    public static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    private let prefix: String
    private var writer: ByteWriter
    private var name = ""

    /// - Parameter prefix: The text with which the names of all metrics start.
    public init(prefix: String = "", capacity: Int = 4_096) {
        self.prefix = prefix
        writer = ByteWriter(capacity: capacity)
    }

    /// Starts a metric, to which the following samples belong.
    public mutating func begin(_ name: String, _ type: MetricType, _ help: String) {
        self.name = prefix + name
        writer.utf8("# HELP \(self.name) \(Self.escaped(help, isQuoted: false))\n")
        writer.utf8("# TYPE \(self.name) \(type.rawValue)\n")
    }

    /// Adds a sample to the current metric. `suffix` selects a part of a summary, such as `_count`.
    public mutating func add(_ value: some Numeric, labels: Labels = [], suffix: String = "") {
        let pairs = labels.map { "\($0.name)=\"\(Self.escaped($0.value, isQuoted: true))\"" }
        let labelText = pairs.isEmpty ? "" : "{\(pairs.joined(separator: ","))}"
        let number =
            switch "\(value)" {
            case "nan", "-nan": "NaN"
            case "inf": "+Inf"
            case "-inf": "-Inf"
            case let finite: finite
            }
        writer.utf8("\(name)\(suffix)\(labelText) \(number)\n")
    }

    /// Adds a gauge that has one sample without labels.
    public mutating func gauge(_ name: String, _ help: String, _ value: some Numeric) {
        begin(name, .gauge, help)
        add(value)
    }

    /// Returns the page.
    public consuming func finish() -> SharedBytes { writer.finish() }

    /// Escapes backslashes, newlines and, in a label value, quotes. Client IDs and connector names can contain them.
    private static func escaped(_ text: String, isQuoted: Bool) -> String {
        guard text.utf8.contains(where: { $0 == 0x5C || $0 == 0x22 || $0 == 0x0A }) else {
            return text
        }
        var result = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\\": result += "\\\\"
            case "\"" where isQuoted: result += "\\\""
            case "\n": result += "\\n"
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}

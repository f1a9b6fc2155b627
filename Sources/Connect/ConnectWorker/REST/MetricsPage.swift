internal import ConnectCore

/// The text of `GET /metrics` in Prometheus's format. All names start with `kafka_connect_`.
struct MetricsPage {
    typealias Labels = [(String, String)]

    private(set) var text = ""
    private var name = ""

    /// Starts a metric, to which the following samples belong.
    mutating func begin(_ suffix: String, _ type: String, _ help: String) {
        name = "kafka_connect_" + suffix
        text += "# HELP \(name) \(help)\n# TYPE \(name) \(type)\n"
    }

    /// Adds a gauge without labels.
    mutating func gauge(_ suffix: String, _ help: String, _ value: some Numeric) {
        begin(suffix, "gauge", help)
        add(value)
    }

    /// Adds a sample. The value must be finite.
    mutating func add(_ value: some Numeric, labels: Labels = []) {
        let pairs = labels.map { label, text in
            let escaped = text.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"")
            return "\(label)=\"\(escaped.replacing("\n", with: "\\n"))\""
        }
        text += name + (pairs.isEmpty ? "" : "{\(pairs.joined(separator: ","))}") + " \(value)\n"
    }
}

extension Job {
    var metricLabels: MetricsPage.Labels {
        [("connector", connector)] + (task.map { [("task", String($0))] } ?? [])
    }
}

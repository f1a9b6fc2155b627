/// The name and labels of a metric series that a client has pushed, in Prometheus syntax.
public struct ClientSeries: Hashable, Sendable {
    public struct Label: Hashable, Sendable {
        public let name: String
        public let value: String
    }

    /// The maximum length in bytes of a metric name, a label name or a label value.
    static let textBytesMax = 255
    /// The maximum number of labels of a series, and their maximum total length in bytes.
    static let labelsMax = 16
    static let labelBytesMax = 1024
    /// The labels that only the broker, or the Prometheus server, may set.
    private static let reservedLabels: Set = ["client_instance_id", "client_id", "instance", "job"]
    private static let standardPrefix = "org.apache.kafka."

    public let name: String
    /// The labels, sorted by name.
    public internal(set) var labels: [Label]
    /// True if the value only increases.
    public let isCounter: Bool

    /// Converts an OpenTelemetry name and attributes. For example, `org.apache.kafka.producer.record.queue.time.avg`
    /// becomes `kafka_client_producer_record_queue_time_avg`. If two attributes have the same name, the later attribute
    /// is used.
    ///
    /// Returns nil if the series exceeds a size limit.
    init?(metric: String, attributes: [Label], isCounter: Bool) {
        let bytes = attributes.reduce(0) { $0 + $1.name.utf8.count + $1.value.utf8.count }
        guard metric.utf8.count <= Self.textBytesMax, attributes.count <= Self.labelsMax,
            bytes <= Self.labelBytesMax
        else { return nil }
        let isStandard = metric.utf8.starts(with: Self.standardPrefix.utf8)
        name =
            "kafka_client_"
            + Self.sanitized(metric.utf8.dropFirst(isStandard ? Self.standardPrefix.utf8.count : 0))
        var values: [String: String] = [:]
        for attribute in attributes {
            // A label name must start with a letter.
            let name = Self.sanitized(attribute.name.utf8.drop { !Self.isLetter($0) })
            // Prometheus treats an empty value as a missing label, so an empty label could cause a duplicate series.
            guard !name.isEmpty, !attribute.value.isEmpty, !Self.reservedLabels.contains(name)
            else { continue }
            values[name] = attribute.value
        }
        labels = values.sorted { $0.key < $1.key }.map { Label(name: $0.key, value: $0.value) }
        self.isCounter = isCounter
    }

    /// Two series are equal if Prometheus cannot distinguish them, so `isCounter` is ignored.
    public static func == (a: Self, b: Self) -> Bool { a.name == b.name && a.labels == b.labels }

    public func hash(into hasher: inout Hasher) {
        hasher.combine(name)
        hasher.combine(labels)
    }

    private static func sanitized(_ bytes: some Sequence<UInt8>) -> String {
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        return String(
            decoding: bytes.map { isLetter($0) || digits.contains($0) ? $0 : UInt8(ascii: "_") },
            as: UTF8.self)
    }

    private static func isLetter(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte | 0x20)
    }
}

public import Bytes
public import Compression

/// An error for a PushTelemetry payload that cannot be decompressed or decoded.
public struct InvalidTelemetryPayload: Error, Equatable {
    public let reason: String
}

/// The data points of one PushTelemetry request.
public struct PushedMetrics: Equatable, Sendable {
    struct Point: Equatable, Sendable {
        let series: ClientSeries
        let value: Double
        /// True if the value is the change since the previous push.
        let isDelta: Bool
    }

    /// The maximum number of series of one client instance.
    static let pointsMax = 2_000

    var points: [Point] = []
    /// The number of data points that were left out because they exceed a limit or have no numeric value.
    var droppedCount = 0

    /// Decompresses and decodes an OpenTelemetry `MetricsData` message, and keeps the gauges and sums that
    /// `subscription` requests. Kafka's clients send no other metric types.
    ///
    /// - Parameter bytesMax: The maximum decompressed size.
    public init(
        _ payload: SharedBytes, codec: CompressionCodec, bytesMax: Int,
        subscription: MergedSubscription
    ) throws(InvalidTelemetryPayload) {
        var decoder = OTLPDecoder(subscription: subscription)
        do {
            let message = try codec.decompress(payload, limit: bytesMax).array[...]
            try OTLPDecoder.forEach(field: 1, in: message) { try decoder.readResourceMetrics($0) }
        } catch {
            throw InvalidTelemetryPayload(reason: "\(error)")
        }
        (points, droppedCount) = (decoder.points, decoder.droppedCount)
    }
}

/// A decoder for the messages of `opentelemetry/proto/metrics/v1/metrics.proto`. It skips unknown fields.
private struct OTLPDecoder {
    typealias Message = ArraySlice<UInt8>

    /// The fields of a `Metric` and its `Sum` that apply to all data points.
    private struct Metric {
        var name = ""
        var isMonotonic = false
        var isDelta = false
    }

    let subscription: MergedSubscription
    var points: [PushedMetrics.Point] = []
    var droppedCount = 0
    /// The attributes of the current `Resource`, such as the client's group ID.
    var resourceAttributes: [ClientSeries.Label] = []

    /// Reads a `ResourceMetrics` message. Field 1 is the `Resource`. Field 2 is a `ScopeMetrics` message, whose field 2
    /// is a `Metric`.
    mutating func readResourceMetrics(_ message: Message) throws {
        var attributes: [ClientSeries.Label] = []
        try Self.forEach(field: 1, in: message) { resource in
            try Self.forEach(field: 1, in: resource) { pair in
                try Self.readAttribute(pair, into: &attributes)
            }
        }
        resourceAttributes = attributes
        try Self.forEach(field: 2, in: message) { scope in
            try Self.forEach(field: 2, in: scope) { metric in
                try readMetric(metric)
            }
        }
    }

    /// Reads a `Metric` message. Field 1 is the name, field 5 is a `Gauge` and field 7 is a `Sum`. In a `Gauge` or a
    /// `Sum`, field 1 is a data point. In a `Sum`, field 2 is the aggregation temporality and field 3 is the monotonic
    /// flag.
    private mutating func readMetric(_ message: Message) throws {
        var metric = Metric()
        var data = Message()
        var reader = ProtobufWireReader(message)
        while let field = try reader.field() {
            switch field {
            case (1, .bytes(let name)): metric.name = String(decoding: name, as: UTF8.self)
            case (5, .bytes(let bytes)), (7, .bytes(let bytes)): data = bytes
            default: continue
            }
        }
        guard subscription.includes(metric.name) else { return }
        reader = ProtobufWireReader(data)
        while let field = try reader.field() {
            switch field {
            case (2, .varint(let temporality)): metric.isDelta = temporality == 1
            case (3, .varint(let flag)): metric.isMonotonic = flag != 0
            default: continue
            }
        }
        try Self.forEach(field: 1, in: data) { point in
            try readPoint(point, of: metric)
        }
    }

    /// Reads a `NumberDataPoint` message. Field 4 is a double, field 6 is an integer, and field 7 is an attribute.
    private mutating func readPoint(_ message: Message, of metric: Metric) throws {
        guard points.count < PushedMetrics.pointsMax else { return droppedCount += 1 }
        var attributes = resourceAttributes
        var value: Double?
        var reader = ProtobufWireReader(message)
        while let field = try reader.field() {
            switch field {
            case (4, .fixed64(let bits)): value = Double(bitPattern: bits)
            case (6, .fixed64(let bits)): value = Double(Int64(bitPattern: bits))
            case (7, .bytes(let pair)): try Self.readAttribute(pair, into: &attributes)
            default: continue
            }
        }
        guard let value,
            let series = ClientSeries(
                metric: metric.name, attributes: attributes, isCounter: metric.isMonotonic)
        else { return droppedCount += 1 }
        points.append(.init(series: series, value: value, isDelta: metric.isDelta))
    }

    /// Reads a `KeyValue` message. Field 1 is the key, and field 2 is an `AnyValue`. Arrays, maps and bytes become an
    /// empty value. `list` grows to at most one entry above the label limit, which is enough to reject the series.
    private static func readAttribute(_ message: Message, into list: inout [ClientSeries.Label])
        throws
    {
        guard list.count <= ClientSeries.labelsMax else { return }
        var (name, value) = ("", "")
        try Self.forEach(field: 1, in: message) { name = text($0) }
        try Self.forEach(field: 2, in: message) { any in
            var reader = ProtobufWireReader(any)
            while let field = try reader.field() {
                switch field {
                case (1, .bytes(let bytes)): value = text(bytes)
                case (2, .varint(let flag)): value = String(flag != 0)
                case (3, .varint(let bits)): value = String(Int64(bitPattern: bits))
                case (4, .fixed64(let bits)): value = String(Double(bitPattern: bits))
                default: continue
                }
            }
        }
        list.append(.init(name: name, value: value))
    }

    /// Decodes a label's text, truncated to the length limit.
    private static func text(_ bytes: Message) -> String {
        String(decoding: bytes.prefix(ClientSeries.textBytesMax), as: UTF8.self)
    }

    /// Calls `body` with each length-delimited field of `message` that has the given number.
    static func forEach(field: Int32, in message: Message, _ body: (Message) throws -> Void) throws
    {
        var reader = ProtobufWireReader(message)
        while let (number, value) = try reader.field() {
            if number == field, case .bytes(let bytes) = value { try body(bytes) }
        }
    }
}

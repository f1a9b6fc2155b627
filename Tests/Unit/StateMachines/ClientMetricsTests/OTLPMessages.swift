import Bytes
import Compression
import Model

@testable import ClientMetrics

/// Builders for the Protocol Buffers messages of OpenTelemetry.
enum OTLP {
    static func varint(_ value: Int) -> [UInt8] {
        value < 128 ? [UInt8(value)] : [UInt8(value & 127) | 128] + varint(value >> 7)
    }

    static func field(_ number: Int, _ bytes: [UInt8]) -> [UInt8] {
        varint(number << 3 | 2) + varint(bytes.count) + bytes
    }

    static func attribute(_ key: String, _ value: String) -> [UInt8] {
        field(1, Array(key.utf8)) + field(2, field(1, Array(value.utf8)))
    }

    /// Returns a `MetricsData` message with one data point. Concatenated messages form one message.
    ///
    /// - Parameter temporality: Nil for a gauge, 1 for a delta sum, and 2 for a cumulative sum.
    static func metric(
        _ name: String, _ value: Double, temporality: UInt8? = nil, labels: [(String, String)] = [],
        resource: [(String, String)] = []
    ) -> [UInt8] {
        var point: [UInt8] = [4 << 3 | 1]
        for index in 0..<8 {
            point.append(UInt8(truncatingIfNeeded: value.bitPattern >> UInt64(8 * index)))
        }
        for (key, value) in labels { point += field(7, attribute(key, value)) }
        var data = field(5, field(1, point))
        if let temporality { data = field(7, field(1, point) + [0x10, temporality, 0x18, 1]) }
        let attributes = resource.flatMap { field(1, attribute($0, $1)) }
        return field(
            1, field(1, attributes) + field(2, field(2, field(1, Array(name.utf8)) + data)))
    }

    static func decode(_ bytes: [UInt8], prefixes: String = "*") throws -> PushedMetrics {
        let subscription = MergedSubscription(
            [try ClientMetricsSubscription(["metrics": prefixes])], instanceID: .zero)
        return try PushedMetrics(
            SharedBytes(bytes), codec: .none, bytesMax: 1 << 20, subscription: subscription)
    }
}

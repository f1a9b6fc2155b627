import Bytes
import Compression
import Model
import Testing

@testable import ClientMetrics

@Suite("Decoding of pushed metrics")
struct OTLPDecoderTests {
    @Test func `names and attributes are converted to Prometheus syntax without reserved labels`()
        throws
    {
        let bytes = OTLP.metric(
            "org.apache.kafka.producer.sent{é", 1.5, temporality: 2,
            labels: [("node.id", "1"), ("client_id", "forged"), ("__name__", "x"), ("empty", "")],
            resource: [("group_id", "g"), ("node_id", "0")])
        let point = try #require(try OTLP.decode(bytes).points.first)
        #expect(point.series.name == "kafka_client_producer_sent___")
        #expect(
            point.series.labels.map { "\($0.name)=\($0.value)" } == [
                "group_id=g", "name__=x", "node_id=1",
            ])
        #expect(point.value == 1.5 && point.series.isCounter && !point.isDelta)
    }

    @Test func `metrics that no subscription requests are not kept`() throws {
        let metrics = try OTLP.decode(OTLP.metric("a.x", 1) + OTLP.metric("b.x", 2), prefixes: "b.")
        #expect(metrics.points.map(\.value) == [2])
    }

    @Test func `data points beyond the limits on count and size are dropped and counted`() throws {
        let tooWide = OTLP.metric(
            "wide", 1, labels: (0...ClientSeries.labelsMax).map { ("l\($0)", "v") })
        let tooLong = OTLP.metric(String(repeating: "n", count: 256), 1)
        let many = (0...PushedMetrics.pointsMax).flatMap { OTLP.metric("m\($0)", 1) }
        let metrics = try OTLP.decode(tooWide + tooLong + many)
        #expect(metrics.points.count == PushedMetrics.pointsMax)
        #expect(metrics.droppedCount == 3)
    }

    @Test(arguments: ClientMetricsManager.acceptedCodecs)
    func `the size limit applies to the decompressed payload`(codec: CompressionCodec) throws {
        let plain = (0..<100).flatMap { _ in OTLP.metric("m", 1) }
        let payload = try codec.compress(SharedBytes(plain))
        let all = MergedSubscription(
            [try ClientMetricsSubscription(["metrics": "*"])], instanceID: .zero)
        #expect(
            try PushedMetrics(payload, codec: codec, bytesMax: plain.count, subscription: all)
                .points.count == 100)
        #expect(throws: InvalidTelemetryPayload.self) {
            try PushedMetrics(payload, codec: codec, bytesMax: plain.count - 1, subscription: all)
        }
    }

    @Test func `truncated and mutated OTLP payloads are decoded or rejected without a crash`() {
        let valid = OTLP.metric(
            "a.b", 1, temporality: 1, labels: [("k", "v")], resource: [("r", "s")])
        for length in 1..<valid.count {
            #expect((try? OTLP.decode(Array(valid[..<length]))) == nil)
        }
        var random = PRNG(seed: 714)
        var decoded = 0
        for _ in 0..<20_000 {
            var bytes = valid
            for _ in 0...random.nextInt(3) {
                bytes[random.nextInt(bytes.count)] = UInt8(random.nextInt(256))
            }
            if random.nextInt(8) == 0 {
                bytes.insert(
                    contentsOf: [UInt8](repeating: 0xFF, count: 9), at: random.nextInt(bytes.count))
            }
            if (try? OTLP.decode(bytes)) != nil { decoded += 1 }
        }
        #expect((1..<20_000).contains(decoded))
    }
}

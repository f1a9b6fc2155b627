import Model
import Testing

@testable import ClientTools
@testable import ToolKit

@Suite("Output formatting")
struct FormatTests {
    @Test func `numbers are formatted with a fixed number of decimals`() {
        #expect(TextFormatting.fixed(1.005, 1) == "1.0")
        #expect(TextFormatting.fixed(2.25, 1) == "2.3")
        #expect(TextFormatting.fixed(0.05, 2) == "0.05")
        #expect(TextFormatting.fixed(-1.5, 0) == "-2")
        #expect(TextFormatting.fixed(123_456.789, 6) == "123456.789000")
        #expect(TextFormatting.fixed(.nan, 2) == "NaN")
    }

    @Test func `table columns are padded to the widest cell and end with a tab`() {
        #expect(
            TextFormatting.tabSeparatedTable([["a", "bb"], ["ccc", "d"]]) == [
                "a  \tbb\t", "ccc\td \t",
            ])
    }

    @Test func `timestamps are formatted as in Kafka's performance tools`() {
        #expect(TimestampFormat.render(.init(0)) == "1970-01-01 00:00:00:000")
        #expect(TimestampFormat.render(.init(1_795_257_468_931)) == "2026-11-21 10:37:48:931")
        #expect(TimestampFormat.render(.init(951_782_400_007)) == "2000-02-29 00:00:00:007")
    }

    @Test func `the latency histogram computes percentiles and caps values at its limit`() {
        var latency = LatencyHistogram()
        for milliseconds in 1...100 { latency.add(Double(milliseconds)) }
        #expect(latency.percentile(0.5) == 50)
        #expect(latency.percentile(0.99) == 99)
        #expect(latency.average == 50.5)
        latency.add(1e9)
        #expect(latency.percentile(1) == LatencyHistogram.limit)
    }

    @Test func `the producer performance summary is one line with throughput and latencies`() {
        var latency = LatencyHistogram()
        latency.add(2, times: 1_000)
        #expect(
            ProducerPerfRun.summaryLine(latency, 1_048_576, .seconds(2), "records sent")
                == "1000 records sent, 500.000000 records/sec (0.50 MB/sec), 2.00 ms avg latency, "
                + "2.00 ms max latency, 2 ms 50th, 2 ms 95th, 2 ms 99th, 2 ms 99.9th.")
    }
}

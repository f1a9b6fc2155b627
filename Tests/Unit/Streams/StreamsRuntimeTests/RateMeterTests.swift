import Model
import StreamsRuntime
import Testing

@Suite("Rates of metrics")
struct RateMeterTests {
    @Test func `a rate covers the current window and the previous window`() {
        var meter = RateMeter()
        let samples = [(0, 500), (10, 600), (30, 1100), (40, 1100), (60, 1100)]
        let rates = samples.map { second, total in
            meter.rate(of: "records", total: total, now: Instant.zero + .seconds(second))
        }
        #expect(rates == [0, 10, 20, 15, 0])
    }

    @Test func `a counter that restarts never has a negative rate`() {
        var meter = RateMeter()
        let rates = [(0, 500), (10, 20), (20, 120)].map { second, total in
            meter.rate(of: "records", total: total, now: Instant.zero + .seconds(second))
        }
        #expect(rates == [0, 0, 10])
    }
}

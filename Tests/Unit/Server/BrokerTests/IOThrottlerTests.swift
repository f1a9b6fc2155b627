import Model
import TestSupport
import Testing

@testable import ServerCore

@Suite("Rate limiting of background work")
struct WorkRateTests {
    private func at(_ milliseconds: Int64) -> Instant {
        Instant(nanoseconds: milliseconds * 1_000_000)
    }

    @Test func `all callers of an I/O throttler share one rate limit and their delays add up`() {
        let rate = IOThrottler()
        #expect(rate.recordBytes(500, at: at(1000), rate: 1000) == at(1500))
        #expect(rate.recordBytes(1000, at: at(1100), rate: 1000) == at(2500))
        #expect(rate.recordBytes(250, at: at(2000), rate: 1000) == at(2750))
        // Idle time does not accumulate credit.
        #expect(rate.recordBytes(100, at: at(9000), rate: 1000) == at(9100))
    }

    @Test func `the I/O throttler caps a single delay at one minute, however low the rate`() {
        let rate = IOThrottler()
        #expect(rate.recordBytes(1 << 30, at: at(0), rate: 0) == at(60_000))
        #expect(rate.recordBytes(0, at: at(0), rate: 5e300) == at(60_000))
        #expect(rate.recordBytes(1 << 30, at: at(70_000), rate: .infinity) == at(70_000))
    }
}

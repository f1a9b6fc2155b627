import Model
import TestSupport
import Testing

@testable import ServerCore

@Suite("ReplicationQuota")
struct ReplicationQuotaTests {
    private let quota = ReplicationQuota()

    private func at(_ milliseconds: Int64) -> Instant {
        Instant.zero + .seconds(100) + .milliseconds(milliseconds)
    }

    @Test func `an unlimited replication quota is never exceeded`() {
        quota.record(.max / 2, at: at(0))
        #expect(!quota.isExceeded(at: at(0), rate: .max))
    }

    @Test
    func `a replication quota is exhausted after one second's worth of bytes and then refills`() {
        #expect(!quota.isExceeded(at: at(0), rate: 1000))
        quota.record(999, at: at(0))
        #expect(!quota.isExceeded(at: at(0), rate: 1000))
        quota.record(1, at: at(0))
        #expect(quota.isExceeded(at: at(0), rate: 1000))
        #expect(!quota.isExceeded(at: at(10), rate: 1000))
    }

    @Test func `a large transfer keeps the replication quota exceeded in proportion to its size`() {
        #expect(!quota.isExceeded(at: at(0), rate: 1000))
        quota.record(4000, at: at(0))
        #expect(quota.isExceeded(at: at(2990), rate: 1000))
        #expect(!quota.isExceeded(at: at(3010), rate: 1000))
    }

    @Test func `an idle replication quota accumulates at most one second's worth of bytes`() {
        #expect(!quota.isExceeded(at: at(0), rate: 1000))
        #expect(!quota.isExceeded(at: at(60_000), rate: 1000))
        quota.record(1000, at: at(60_000))
        #expect(quota.isExceeded(at: at(60_000), rate: 1000))
    }

    @Test func `a replication quota resets when its rate changes`() {
        #expect(!quota.isExceeded(at: at(0), rate: 1000))
        quota.record(100_000, at: at(0))
        #expect(quota.isExceeded(at: at(1), rate: 1000))
        #expect(!quota.isExceeded(at: at(1), rate: 2000))
    }
}

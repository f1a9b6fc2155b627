import Model
import Testing

@testable import Health

@Suite("The link probes of a node")
struct LinkProbeTests {
    private let target = LinkProbe.Target(id: BrokerID(2), listener: .broker, address: "h:2")

    private func time(_ seconds: Int) -> Instant { .zero + .seconds(seconds) }

    @Test func `a probe that began before the inspection does not count and is repeated`() {
        var table = LinkProbeTable()
        _ = table.start([target], since: time(0), at: time(0))
        let whileInFlight = table.start([target], since: time(1), at: time(1))
        #expect(whileInFlight == [] && !table.hasFinished(requestAt: time(1)))
        table.probeEnded(target, startedAt: time(0), .connected)
        #expect(table.probes(since: time(0)).map(\.outcome) == [.connected])
        #expect(table.probes(since: time(1)).map(\.outcome) == [.unfinished])
        let afterwards = table.start([target], since: time(1), at: time(2))
        #expect(afterwards == [target])
    }

    @Test func `a repeated request probes a target again only if its probe has failed`() {
        for (outcome, count): (LinkProbe.Outcome, Int) in [
            (.connected, 0), (.failed(cause: "x"), 1),
        ] {
            var table = LinkProbeTable()
            _ = table.start([target], since: time(0), at: time(0))
            table.probeEnded(target, startedAt: time(0), outcome)
            #expect(table.hasFinished(requestAt: time(0)) && !table.hasFinished(requestAt: time(1)))
            let repeated = table.start([target], since: time(0), at: time(1))
            #expect(repeated.count == count)
        }
    }

    @Test func `a flood of requests causes five probes a second, and each request has a result`()
        throws
    {
        let ageMax = try #require(LinkProbe.ageMax(requestedMs: 0))
        for outcome: LinkProbe.Outcome in [.connected, .failed(cause: "x")] {
            var (table, count) = (LinkProbeTable(), 0)
            for millisecond in 0..<1_000 {
                let now = time(1) + .milliseconds(millisecond)
                for due in table.start([target], since: now - ageMax, at: now) {
                    table.probeEnded(due, startedAt: now, outcome)
                    count += 1
                }
                #expect(table.probes(since: now - ageMax).map(\.outcome) == [outcome])
            }
            #expect(count == 5)
        }
    }

    @Test func `a request asks for probes only with a valid age`() {
        #expect(LinkProbe.ageMax(requestedMs: 2_000) == .seconds(2))
        #expect(LinkProbe.ageMax(requestedMs: -1) == nil)
        #expect(LinkProbe.ageMax(requestedMs: .min) == nil)
    }
}

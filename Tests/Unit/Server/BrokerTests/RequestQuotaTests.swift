import Configuration
import Metadata
import Model
import Testing

@testable import ServerCore

@Suite("Request quotas and connection limits")
struct RequestQuotaTests {
    private let loop = ManualLoop()
    private let manager = ClientQuotaManager()

    /// Returns a request of a client with a quota of 10 %, which allows a burst of one second.
    private func request(by client: Identifier = "a", taking time: Duration, isExempt: Bool = false)
        -> RequestQuota
    {
        let quota = RequestQuota(
            percentage: 10, sharedBy: ClientQuotaGroup(user: nil, clientID: client),
            manager: manager,
            windows: QuotaWindows(BrokerSettings()), on: loop)
        quota.isExempt = isExempt
        quota.measureDispatch { loop.advance(time) }
        return quota
    }

    @Test func `a client is throttled until its request time is back within the quota`() {
        #expect(request(taking: .seconds(1)).throttleTime == .zero)
        // The request takes 50 ms, during which the measured time grows by as much.
        let throttled = request(taking: .milliseconds(50))
        #expect(throttled.throttleTime == .milliseconds(450))
        #expect(request(by: "b", taking: .zero).throttleTime == .zero)
        loop.advance(.milliseconds(450))
        #expect(request(taking: .zero).throttleTime == .zero)
        #expect(throttled.throttleTime == .milliseconds(450))
    }

    @Test func `the throttle time is at most one quota window, and ends when the sample expires`() {
        #expect(request(taking: .seconds(3_600)).throttleTime == .seconds(1))
        loop.advance(.seconds(11))
        #expect(request(taking: .zero).throttleTime == .zero)
    }

    @Test func `a response that is built during the dispatch is throttled for that dispatch`() {
        let quota = request(taking: .zero)
        quota.measureDispatch {
            loop.advance(.milliseconds(1_050))
            #expect(quota.throttleTime == .milliseconds(450))
        }
        #expect(quota.takeUnreportedTime() == .milliseconds(1_050))
    }

    @Test func `an exempt request is neither charged nor throttled`() {
        _ = request(taking: .seconds(5), isExempt: true)
        #expect(request(taking: .zero).throttleTime == .zero)
        _ = request(taking: .seconds(5))
        #expect(request(taking: .zero, isExempt: true).throttleTime == .zero)
    }

    @Test func `work on a request is measured once, and waiting is not measured`() {
        let quota = request(taking: .milliseconds(1))
        quota.measureDispatch { #expect(quota.startTimer() == nil) }
        loop.advance(.seconds(30))
        let timer = quota.startTimer()
        loop.advance(.milliseconds(2))
        timer?.stop()
        #expect(quota.takeUnreportedTime() == .milliseconds(3))
    }

    @Test func `a listener's max.connections counts only that listener`() {
        let limiter = ConnectionLimiter(
            BrokerSettings(fromFile: ["listener.name.a.max.connections": "1"]))
        #expect(limiter.admit(toListener: "A") && !limiter.admit(toListener: "A"))
        #expect(limiter.admit(toListener: "B") && limiter.admit(toListener: "B"))
        limiter.release(fromListener: "A")
        #expect(limiter.admit(toListener: "A"))
    }

    @Test
    func `the stricter of the broker's and the listener's connection rate delays the next accept`()
    {
        let limiter = ConnectionLimiter(
            BrokerSettings(fromFile: [
                "quota.window.num": "2", "max.connection.creation.rate": "4",
                "listener.name.a.max.connection.creation.rate": "2",
            ]))
        func accept(_ listener: String, countsForBroker: Bool = true) -> Int64 {
            limiter.recordAccept(on: listener, countsForBroker: countsForBroker, at: .zero)
                .inMilliseconds
        }
        #expect([accept("A"), accept("A"), accept("A")] == [0, 0, 500])
        #expect([accept("B"), accept("B")] == [0, 250])
        #expect(accept("INTERNAL", countsForBroker: false) == 0)
    }
}

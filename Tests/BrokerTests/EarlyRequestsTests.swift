import Model
import Ports
import TestSupport
import Testing

@testable import Coordinators

@Suite("Requests that arrive while a coordinator is loading")
struct EarlyRequestsTests {
    private final class Told {
        var all: [Int] = []
    }

    private let loop = VirtualLoop()
    private let requests: EarlyRequests
    private let told = Told()

    init() { requests = EarlyRequests(on: loop) }

    private func add(_ number: Int) -> Bool {
        requests.add { [told] in told.all.append(number) }
    }

    @Test func `queued requests are processed in order when the coordinator finishes loading`() {
        for number in 1...3 { #expect(add(number)) }
        #expect(told.all == [])
        requests.answer()
        #expect(told.all == [1, 2, 3])
        loop.run(.seconds(1))
        #expect(told.all == [1, 2, 3])
    }

    @Test func `queued requests are processed after a timeout if the coordinator is still loading`()
    {
        #expect(add(1))
        loop.run(EarlyRequests.patience / 2)
        #expect(add(2))
        #expect(told.all == [])
        loop.run(EarlyRequests.patience / 2)
        #expect(told.all == [1, 2])
        #expect(add(3))
        loop.run(EarlyRequests.patience)
        #expect(told.all == [1, 2, 3])
    }

    @Test func `a loading coordinator does not queue requests beyond the limit`() {
        for number in 0..<EarlyRequests.waitingMax { #expect(add(number)) }
        #expect(!add(-1))
        requests.answer()
        #expect(told.all.count == EarlyRequests.waitingMax)
        #expect(add(1))
    }
}

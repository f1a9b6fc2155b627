import Model
import Ports
import TestSupport
import Testing

@testable import Coordinators

@Suite("Requests that arrive while a coordinator is loading")
struct RequestsAwaitingLoadTests {
    private final class ProcessedRequests {
        var all: [Int] = []
    }

    private let loop = VirtualLoop()
    private let requests: RequestsAwaitingLoad
    private let processed = ProcessedRequests()

    init() { requests = RequestsAwaitingLoad(on: loop) }

    private func add(_ number: Int) -> Bool {
        requests.add { [processed] in processed.all.append(number) }
    }

    @Test func `queued requests are processed in order when the coordinator finishes loading`() {
        for number in 1...3 { #expect(add(number)) }
        #expect(processed.all == [])
        requests.releaseAll()
        #expect(processed.all == [1, 2, 3])
        loop.run(.seconds(1))
        #expect(processed.all == [1, 2, 3])
    }

    @Test func `queued requests are processed after a timeout if the coordinator is still loading`()
    {
        #expect(add(1))
        loop.run(RequestsAwaitingLoad.timeout / 2)
        #expect(add(2))
        #expect(processed.all == [])
        loop.run(RequestsAwaitingLoad.timeout / 2)
        #expect(processed.all == [1, 2])
        #expect(add(3))
        loop.run(RequestsAwaitingLoad.timeout)
        #expect(processed.all == [1, 2, 3])
    }

    @Test func `a loading coordinator does not queue requests beyond the limit`() {
        for number in 0..<RequestsAwaitingLoad.waitingMax { #expect(add(number)) }
        #expect(!add(-1))
        requests.releaseAll()
        #expect(processed.all.count == RequestsAwaitingLoad.waitingMax)
        #expect(add(1))
    }
}

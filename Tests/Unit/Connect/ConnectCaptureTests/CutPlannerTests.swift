import ConnectAPI
import ConnectVerification
import SQLClient
import Testing

@testable import ConnectCapture
@testable import ConnectPostgres

struct CutPlannerTests {
    private let exchange = CutExchange()

    private func offer(of planner: inout CutPlanner<LSN>, at boundary: UInt64?) -> SourceCut? {
        planner.finishBatch(at: boundary.map(LSN.init)) { SourceCut(position: $0, time: 0) }
        return exchange.withState { $0.offer }
    }

    @Test func `a capture task offers no cut inside a transaction or before its horizon`() {
        var planner = CutPlanner<LSN>(exchange)
        planner.setHorizon(LSN(5))
        exchange.withState { $0.isWanted = true }
        planner.beginBatch(written: LSN(1), now: .zero)
        let ends = [(4, true), (5, false), (5, true)].map {
            planner.endsBatch(at: LSN($0), isSettled: $1)
        }
        #expect(ends == [false, false, true])
        #expect([nil, 4, 5].map { offer(of: &planner, at: $0)?.position } == [nil, nil, "0/5"])
    }

    @Test func `an overdue cut withholds only the tables that have values from later transactions`()
    {
        var planner = CutPlanner<LSN>(exchange)
        exchange.withState { $0.isWanted = true }
        planner.beginBatch(written: LSN(1), now: .zero)
        planner.setHorizon(LSN(3), of: ["passed"])
        planner.setHorizon(LSN(9), of: ["busy"])
        planner.beginBatch(written: LSN(1), now: .seconds(9))
        #expect(planner.awaitsStream(at: LSN(4)) && offer(of: &planner, at: 4) == nil)
        planner.beginBatch(written: LSN(4), now: .seconds(10))
        #expect(!planner.awaitsStream(at: LSN(5)))
        #expect([5, 9].map { offer(of: &planner, at: $0)?.unfinishedTables } == [["busy"], []])
    }

    @Test func `a request holds the task at exactly its position until its lease ends`() {
        var planner = CutPlanner<LSN>(exchange)
        #expect(exchange.request(CutRequest()) == .pending)
        planner.beginBatch(written: LSN(1), now: .zero)
        #expect(planner.isHolding && exchange.request(CutRequest()) == .held)
        let request = CutRequest(position: "0/5", snapshot: "name")
        _ = exchange.request(request)
        planner.beginBatch(written: LSN(1), now: .zero)
        #expect(planner.requestedSnapshot == "name" && offer(of: &planner, at: 3) == nil)
        #expect([4, 7].map { planner.endsBatch(at: LSN($0), isSettled: false) } == [false, true])
        let cut = offer(of: &planner, at: 7)
        #expect(cut?.position == "0/5" && cut?.isRequested == true)
        #expect(exchange.request(request) == .reached)
        for (second, isHolding) in [(1, true), (60, true), (61, false)] {
            planner.beginBatch(written: LSN(8), now: .seconds(second))
            #expect(planner.isHolding == isHolding)
        }
        #expect(offer(of: &planner, at: 7)?.isRequested == false)
    }

    @Test(arguments: [("0/5", 6, 0), ("0/5", 1, 6), ("five", 1, 0)] as [(String, UInt64, UInt64)])
    func `a request misses a position that is invalid or that records have passed`(
        position: String, written: UInt64, horizon: UInt64
    ) {
        var planner = CutPlanner<LSN>(exchange)
        _ = exchange.request(CutRequest(position: position))
        planner.beginBatch(written: LSN(written), now: .zero)
        planner.setHorizon(LSN(horizon))
        #expect(exchange.request(CutRequest(position: position)) == .missed && !planner.isHolding)
    }
}

import Model
import TestSupport
import Testing

@testable import LogManager

@Suite("Previous broker epoch at startup")
struct PreviousRunTests {
    private let dead = UUID(high: 2, low: 2)

    private func stored(_ epoch: Int64, _ attempt: UUID? = nil) -> StoredRegistration? {
        StoredRegistration(BrokerEpoch(epoch), pendingIncarnationID: attempt)
    }

    @Test func `the previous broker epoch is reported if all log directories agree on it`() {
        let run = PreviousBrokerRun([stored(5), stored(5)])
        #expect(run.epoch == 5)
        #expect(run.pendingIncarnationID == nil)
    }

    @Test func `no previous broker epoch is reported if a directory is new or disagrees`() {
        #expect(PreviousBrokerRun([stored(5), nil]).epoch == .none)
        #expect(PreviousBrokerRun([stored(5), stored(6)]).epoch == .none)
        #expect(PreviousBrokerRun([nil]).epoch == .none)
    }

    @Test
    func `a restarted broker resumes a registration that its previous process left unconfirmed`() {
        let run = PreviousBrokerRun([stored(5, dead), stored(5, dead)])
        #expect(run.epoch == 5)
        #expect(run.pendingIncarnationID == dead)
    }

    @Test
    func `a stored broker registration attempt is discarded if the log directories disagree on it`()
    {
        #expect(PreviousBrokerRun([stored(5, dead), stored(5)]).pendingIncarnationID == nil)
        let run = PreviousBrokerRun([stored(5, dead), stored(6)])
        #expect(run.pendingIncarnationID == nil)
        #expect(run.epoch == .none)
    }

    @Test func `the stored broker epoch and registration attempt are discarded after data loss`() {
        var run = PreviousBrokerRun([stored(5, dead)])
        run.markDataLost()
        #expect(run.epoch == .none)
        #expect(run.pendingIncarnationID == nil)
    }
}

import Model
import TestSupport
import Testing

@testable import LogManager

@Suite("Previous broker epoch at startup")
struct PreviousRunTests {
    private let dead = UUID(high: 2, low: 2)

    private func noted(_ epoch: Int64, _ attempt: UUID? = nil) -> RegistrationNote? {
        RegistrationNote(BrokerEpoch(epoch), attempt: attempt)
    }

    @Test func `the previous broker epoch is reported if all log directories agree on it`() {
        let run = PreviousRun([noted(5), noted(5)])
        #expect(run.epoch == 5)
        #expect(run.attempt == nil)
    }

    @Test func `no previous broker epoch is reported if a directory is new or disagrees`() {
        #expect(PreviousRun([noted(5), nil]).epoch == .none)
        #expect(PreviousRun([noted(5), noted(6)]).epoch == .none)
        #expect(PreviousRun([nil]).epoch == .none)
    }

    @Test func `a registration attempt that the previous process left unconfirmed is resumed`() {
        let run = PreviousRun([noted(5, dead), noted(5, dead)])
        #expect(run.epoch == 5)
        #expect(run.attempt == dead)
    }

    @Test func `a registration attempt is discarded if the log directories disagree`() {
        #expect(PreviousRun([noted(5, dead), noted(5)]).attempt == nil)
        let run = PreviousRun([noted(5, dead), noted(6)])
        #expect(run.attempt == nil)
        #expect(run.epoch == .none)
    }

    @Test func `the previous epoch and registration attempt are discarded after data loss`() {
        var run = PreviousRun([noted(5, dead)])
        run.damaged()
        #expect(run.epoch == .none)
        #expect(run.attempt == nil)
    }
}

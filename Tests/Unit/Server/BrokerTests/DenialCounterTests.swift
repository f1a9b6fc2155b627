import Model
import Testing

@testable import ServerCore

@Suite("DenialCounter")
struct DenialCounterTests {
    private func denial(_ principal: String, _ resource: Int) -> Denial {
        Denial(
            principal: Identifier(principal), host: "10.0.0.1", operation: "read",
            resource: Identifier("topic \(resource)"), request: "Fetch")
    }

    @Test func `a repeated denial is counted and does not hide another denial`() {
        var counter = DenialCounter()
        let lines = (0..<5_000).count { _ in counter.admit(denial("ann", 0)) }
        let isOtherAdmitted = counter.admit(denial("ann", 1))
        #expect(lines == DenialCounter.repetitionsMax && isOtherAdmitted)
        #expect(counter.repeated.map(\.count) == [5_000 - lines])
    }

    @Test func `principals that flood the log do not hide the denials of another principal`() {
        var counter = DenialCounter()
        var lines = 0
        for principal in 0..<10 {
            lines += (0..<3_000).count { counter.admit(denial("\(principal)", $0)) }
        }
        let isOtherAdmitted = counter.admit(denial("ann", 0))
        #expect(lines == DenialCounter.denialsMax + 5 * DenialCounter.reservedDenials)
        #expect(isOtherAdmitted && lines + counter.omitted.map(\.count).reduce(0, +) == 30_000)
    }
}

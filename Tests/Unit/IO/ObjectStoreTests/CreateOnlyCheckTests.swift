import ObjectAccess
import Testing

@Suite("The check of create-only writes")
struct CreateOnlyCheckTests {
    @Test(arguments: [
        ([false], CreateOnlyCheck.Outcome.honored), ([true, false], .honored),
        ([true, true], .ignored),
    ])
    func `a store ignores create-only writes only if it accepts two writes to one key`(
        acceptances: [Bool], expected: CreateOnlyCheck.Outcome
    ) {
        var remaining = acceptances
        let outcome = CreateOnlyCheck.run { remaining.removeFirst() }
        #expect(outcome == expected && remaining.isEmpty)
    }
}

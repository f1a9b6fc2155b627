import Model
import Ports
import Testing

@testable import Networking

struct TLSStoreWatchTests {
    @Test func `changed files are loaded once, when they have stayed the same for two checks`() {
        var watch = TLSStoreWatch(TLSSettings(), content: 1) { _ in }
        let actions = [1, 2, 3, 3, 3].map { watch.filesRead(.success($0)) }
        #expect(actions == [nil, nil, nil, .load, nil])
    }

    @Test func `a rejection is repeated at every tenth check until a load succeeds`() {
        var watch = TLSStoreWatch(TLSSettings(), content: 1) { _ in }
        let error = TLSError("invalid")
        watch.loadAttempted(TLSSettings(), .rejected(error))
        let repeated = (1...20).compactMap { _ in watch.filesRead(.success(1)) }
        #expect(repeated == [.repeatRejection(error), .repeatRejection(error)])
        watch.loadAttempted(TLSSettings(), .unchanged)
        #expect((1...20).compactMap { _ in watch.filesRead(.success(1)) }.isEmpty)
    }
}

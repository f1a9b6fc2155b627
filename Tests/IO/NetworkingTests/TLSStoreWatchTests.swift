import Model
import Ports
import Testing

@testable import Networking

struct TLSStoreWatchTests {
    @Test func `changed files are loaded once, when they have stayed the same for two checks`() {
        var watch = TLSStoreWatch(TLSSettings(), content: 1) { _ in }
        let actions = [1, 2, 3, 3, 3].map { watch.filesRead(.success($0)) }
        #expect(actions == [false, false, false, true, false])
    }

    @Test func `rejected files are loaded again at every tenth check until a load succeeds`() {
        var watch = TLSStoreWatch(TLSSettings(), content: 1) { _ in }
        watch.loadAttempted(TLSSettings(), .rejected(TLSError("not valid yet")))
        let retries = (1...20).filter { _ in watch.filesRead(.success(1)) }
        #expect(retries == [10, 20])
        watch.loadAttempted(TLSSettings(), .unchanged)
        let later = (1...20).filter { _ in watch.filesRead(.success(1)) }
        #expect(later.isEmpty)
    }
}

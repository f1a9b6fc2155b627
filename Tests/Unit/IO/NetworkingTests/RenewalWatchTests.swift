import Ports
import Testing

struct RenewalWatchTests {
    @Test func `changed files are loaded once, when they have stayed the same for two checks`() {
        var watch = RenewalWatch(contentHash: 1)
        let actions = [1, 2, 3, 3, 3].map { watch.filesRead(contentHash: $0) }
        #expect(actions == [false, false, false, true, false])
    }

    @Test
    func `unreadable files are loaded, and thus reported, only if two checks cannot read them`() {
        var watch = RenewalWatch(contentHash: 1)
        let actions = [nil, 2, nil, nil].map { watch.filesRead(contentHash: $0) }
        #expect(actions == [false, false, false, true])
    }

    @Test func `rejected files are loaded again at every tenth check until a load succeeds`() {
        var watch = RenewalWatch(contentHash: 1)
        watch.loadAttempted(isRejected: true)
        let retries = (1...20).filter { _ in watch.filesRead(contentHash: 1) }
        #expect(retries == [10, 20])
        watch.loadAttempted(isRejected: false)
        let later = (1...20).filter { _ in watch.filesRead(contentHash: 1) }
        #expect(later.isEmpty)
    }
}

import MartletStreams
import Platform
import Synchronization

/// The gate with which a test blocks the state updater. With `test.hold.updater=true`, the updater blocks in its first
/// standby update, until the command `release-updater`.
enum UpdaterGate {
    private static let isClosed = Atomic(false)

    static func setClosed(_ value: Bool) { isClosed.store(value, ordering: .relaxed) }

    static func pass(_ event: StreamsEvent) {
        guard case .standbyUpdated = event, isClosed.load(ordering: .relaxed) else { return }
        emit("updater held")
        while isClosed.load(ordering: .relaxed) { SystemThread.sleep(for: .milliseconds(20)) }
    }
}

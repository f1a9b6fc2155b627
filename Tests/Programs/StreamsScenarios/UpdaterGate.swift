import MartletStreams
import Platform

/// The gate with which a test blocks the state updater. With `test.hold.updater=true`, the updater blocks in its first
/// standby update, until the command `release-updater`.
enum UpdaterGate {
    private static let isClosed = ConditionMonitor(false)

    static func setClosed(_ value: Bool) { isClosed.changeAndWakeAll { $0 = value } }

    static func pass(_ event: StreamsEvent) {
        guard case .standbyUpdated = event, isClosed.withLock({ $0 }) else { return }
        emit("updater held")
        isClosed.wait { $0 ? nil : () }
    }
}

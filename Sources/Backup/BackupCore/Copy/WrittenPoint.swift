internal import Model

/// A restore point as the backup wrote it. A session compares each point with the previous point to extend the
/// `BackupTimeline`.
package struct WrittenPoint: Sendable {
    let chain: Int64
    let time: Timestamp
    let clockTime: Timestamp
    let state: BackupState

    /// - Parameter state: The state after the object of `manifest`, which must have a restore point.
    package init(_ manifest: ObjectManifest, _ state: BackupState) {
        chain = manifest.name.chain
        time = manifest.newestPointTime
        clockTime = manifest.newestClockTime
        self.state = state
    }

    /// The chains that have the last copy of a partition that this point could not read. Retention keeps these chains.
    package var chainsOfUnreadPartitions: Set<Int64> {
        Set(state.unreadPartitions.values.filter { !$0.wasEmpty }.map(\.lastReadChain))
    }
}

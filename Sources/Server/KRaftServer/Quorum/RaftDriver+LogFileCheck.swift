internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports

/// The periodic check that the active segment of the metadata log still exists. Appends to a deleted file succeed, but
/// a restart would lose their records, so the deletion counts as a failure of the metadata directory.
extension RaftDriver {
    private static let logFileCheckInterval = Duration.seconds(10)

    func scheduleLogFileCheck() {
        loop.scheduleTimer(at: loop.now + Self.logFileCheckInterval) { [weak self] in
            self?.checkLogFile()
        }
    }

    /// True if no pending operation can change the files of the metadata log. The value is false while the driver waits
    /// for work on another thread, or for a truncation to complete.
    private var areLogFilesSettled: Bool { !isSuspended && !isSettingAside }

    private func checkLogFile() {
        guard !isStopped else { return }
        guard areLogFilesSettled, let path = store.log.activeSegmentPath else {
            return scheduleLogFileCheck()
        }
        let (fileSystem, me) = (store.fileSystem, LoopBound(self, on: loop))
        flusher.perform {
            let exists = fileSystem.exists(path)
            me.post { $0.logFileChecked(exists: exists) }
        }
    }

    private func logFileChecked(exists: Bool) {
        guard !isStopped else { return }
        do throws(LogError) {
            // If the background check did not find the active segment's file, repeat the check here. The background
            // check may have used an outdated path, because a truncation or a snapshot can replace the active segment.
            if !exists, areLogFilesSettled { try store.log.checkActiveSegmentFile() }
            scheduleLogFileCheck()
        } catch {
            fail("\(error)")
        }
    }
}

internal import Configuration
package import LogManager
internal import ServerCore

extension Partition {
    /// Runs a blocking step of a compaction or a scrub of this replica's log on a cleaner thread.
    ///
    /// - Parameter directory: The log directory in which the job began, or nil for the replica's current directory.
    package func runOnCleanerThread(
        in directory: LogDirectoryHandle? = nil, _ step: @escaping @Sendable () -> Void
    ) {
        (directory ?? self.directory).cleanerThreads.perform(
            for: name, threadCount: context.brokerSettings.int("log.cleaner.threads"), step)
    }
}

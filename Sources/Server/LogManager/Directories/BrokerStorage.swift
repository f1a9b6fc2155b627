package import Configuration
package import Model
internal import Synchronization

/// The node's log directories and their replica counts, shared by all shards.
package final class BrokerStorage: Sendable {
    /// The node's log directories, in the order of `log.dirs`.
    package let directories: [LogDirectoryHandle]
    /// The number of replicas in each log directory. A replica that is being moved counts in both its source and its
    /// target directory. A lock protects the counts, because all event loops place replicas.
    private let counts: Mutex<[Int]>
    /// The directories that AlterReplicaLogDirs requested for replicas that this broker does not host yet.
    private let preferred = Mutex<[TopicPartition: LogDirectoryHandle]>([:])
    /// The maximum number of entries in `preferred`. At the limit all earlier entries are dropped, because their
    /// replicas may never be assigned to this broker.
    static let preferredMax = 10_000

    package init(directories: [LogDirectoryHandle]) {
        self.directories = directories
        counts = Mutex(Array(repeating: 0, count: directories.count))
    }

    /// Returns the directory with this ID, or nil if it is offline or not a directory of this node.
    package func directory(_ id: DirectoryID) -> LogDirectoryHandle? {
        directories.first { $0.id == id && !$0.isOffline }
    }

    /// The directory at `path`, online or not.
    package func directory(at path: String) -> LogDirectoryHandle? {
        directories.first { $0.path == path }
    }

    /// Returns the directory that had an empty log of this name at startup. The result identifies the directory of a
    /// replica without files after the directory's ID has changed, for example because `meta.properties` was removed.
    /// A wiped directory has no such log. Returns nil while a directory is offline, because that directory may have the
    /// replica's records.
    package func directory(ofEmptyLog name: TopicPartition) -> LogDirectoryHandle? {
        hasOffline ? nil : directories.first { $0.emptyLogs.contains(name) }
    }

    /// True if any log directory is offline.
    package var hasOffline: Bool { directories.contains { $0.isOffline } }

    /// Chooses the first online directory with the fewest replicas for a new replica, and increments its count. Returns
    /// nil if no directory is online.
    ///
    /// A cordoned directory is chosen only if all online directories are cordoned. That happens if the controller
    /// assigned the replica before it learned of the cordon (KIP-1066).
    func chooseLogDirectory(avoiding cordoned: CordonedLogDirs = .init()) -> LogDirectoryHandle? {
        counts.withLock { counts in
            let online = directories.indices.filter { !directories[$0].isOffline }
            let uncordoned = online.filter { !cordoned.contains(directories[$0].path) }
            let candidates = uncordoned.isEmpty ? online : uncordoned
            guard let chosen = candidates.min(by: { counts[$0] < counts[$1] }) else { return nil }
            counts[chosen] += 1
            return directories[chosen]
        }
    }

    /// Records the directory in which the replica `name` is to be created when it is assigned to this broker (KIP-113).
    package func setPreferredLogDirectory(_ directory: LogDirectoryHandle, for name: TopicPartition)
    {
        preferred.withLock { preferred in
            if preferred.count >= Self.preferredMax { preferred = [:] }
            preferred[name] = directory
        }
    }

    /// Chooses the log directory for the new replica `name`. Its preferred directory is used if that is online, not
    /// full and not cordoned. Otherwise this method falls back to `chooseLogDirectory(avoiding:)`.
    package func chooseLogDirectory(
        _ name: TopicPartition, avoiding cordoned: CordonedLogDirs = .init()
    ) -> LogDirectoryHandle? {
        guard let directory = preferred.withLock({ $0.removeValue(forKey: name) }),
            !directory.isOffline, !directory.isFull, !cordoned.contains(directory.path)
        else { return chooseLogDirectory(avoiding: cordoned) }
        addReplica(directory)
        return directory
    }

    /// Increments the replica count of `directory` for a replica that `chooseLogDirectory()` did not place.
    package func addReplica(_ directory: LogDirectoryHandle) {
        adjustReplicaCount(directory, by: 1)
    }

    /// Decrements the replica count of `directory`.
    package func removeReplica(_ directory: LogDirectoryHandle) {
        adjustReplicaCount(directory, by: -1)
    }

    private func adjustReplicaCount(_ directory: LogDirectoryHandle, by difference: Int) {
        guard let index = directories.firstIndex(where: { $0 === directory }) else {
            return
        }
        counts.withLock { counts in
            counts[index] += difference
            precondition(
                counts[index] >= 0, "a directory's replica count must not be negative")
        }
    }
}

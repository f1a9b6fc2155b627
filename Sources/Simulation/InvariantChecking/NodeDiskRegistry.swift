internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
internal import SimulatedIO

/// The checker's registry of the nodes' disks and of the logs on them.
final class NodeDiskRegistry {
    private struct LogKey: Hashable {
        let node: BrokerID
        let directoryID: DirectoryID?
        let path: String
        let isDurable: Bool
    }

    private var disks: [BrokerID: SimulatedDisk] = [:]
    /// Replaced disks, each with its content at the time of removal.
    private var formerDisks: [DirectoryID: SimulatedDisk] = [:]
    private var formerIDs: [BrokerID: DirectoryID] = [:]
    private var logs: [LogKey: OnDiskLogView] = [:]
    private var journals: [LogKey: OnDiskJournalView] = [:]
    private var nodesIgnoringFsync: Set<BrokerID> = []
    /// The id of each node's metadata log directory.
    private(set) var directoryIDs: [BrokerID: DirectoryID] = [:]

    /// Records that the node's disk ignores fsync. Everything that the node writes is then treated as durable.
    func markFsyncIgnored(_ node: BrokerID) {
        nodesIgnoringFsync.insert(node)
        guard let disk = disks[node] else { return }
        // Update the checker's cached views of this node's logs, so that they treat unsynced entries of the journal as
        // durable. Do not discard the views instead, because they also track the logs' tails.
        for (key, log) in logs where key.node == node && key.directoryID == nil && !key.isDurable {
            log.journal = journal(on: disk, for: key)
        }
    }

    func ignoresFsync(_ node: BrokerID) -> Bool { nodesIgnoringFsync.contains(node) }

    /// The log directories on each disk.
    var directories = [NodeLayout.dataDirectory]
    private struct ReplicaName: Hashable {
        let node: BrokerID
        let partition: TopicPartition
    }
    /// The location of a log: its log directory and the path of its partition directory.
    private struct LogLocation {
        let directory: String
        let path: String

        init(_ partition: TopicPartition, in directory: String) {
            self.init(name: partition.description, in: directory)
        }

        init(name: String, in directory: String) {
            self.directory = directory
            path = "\(directory)/\(name)"
        }
    }
    /// The last known location of each replica. A failed log directory may still hold a copy that the node abandoned.
    private var locations: [ReplicaName: LogLocation] = [:]
    private let recoveryPoints = RecoveryPointCache()

    /// Records that a node's replica of the partition is now in `directory`.
    func recordLocation(_ partition: TopicPartition, on node: BrokerID, in directory: String) {
        locations[ReplicaName(node: node, partition: partition)] = LogLocation(
            partition, in: directory)
    }

    func add(_ node: BrokerID, _ disk: SimulatedDisk, _ directoryID: DirectoryID) {
        disks[node] = disk
        directoryIDs[node] = directoryID
    }

    /// Records that a node's disk `former` was replaced by `disk`.
    func replaceDisk(
        _ node: BrokerID, _ former: SimulatedDisk, for disk: SimulatedDisk,
        _ directoryID: DirectoryID
    ) {
        if let formerID = directoryIDs[node], formerID != directoryID {
            formerDisks[formerID] = former
            formerIDs[node] = formerID
        }
        add(node, disk, directoryID)
    }

    /// Records that the node's process has ended, and has lost its tails.
    func processEnded(on node: BrokerID) {
        for (key, log) in logs where key.node == node { log.setTail([]) }
    }

    /// Returns the size in bytes that the node's disk reports.
    func totalBytes(of node: BrokerID) -> Int { Int(disks[node]?.totalBytes ?? .max) }

    /// Returns the logs of one log directory that had a tail when the checker last observed them.
    func logsWithTails(of node: BrokerID, in directory: String) -> [OnDiskLogView] {
        let prefix = "\(directory)/".utf8
        return logs.compactMap { key, log in
            key.node == node && log.tailBytes > 0 && key.path.utf8.starts(with: prefix) ? log : nil
        }
    }

    /// Returns whether the node is blocked on its disk, in which case it does not process incoming messages.
    func isHanging(_ node: BrokerID) -> Bool { disks[node]?.isHanging ?? false }

    /// Returns whether fault injection has changed the content of a file on the node's disk.
    func wasCorrupted(_ node: BrokerID) -> Bool { disks[node]?.corruptionCount ?? 0 > 0 }

    /// Returns a counter that changes whenever the durable directory entries on the node's disk may have changed.
    func durableNamesVersion(of node: BrokerID) -> Int { disks[node]?.durableNamesVersion ?? 0 }

    /// Returns the durable version of the file `name` in the directory `path`, as it would be found after a power loss.
    /// Returns nil if there is none or if the disk ignores fsync.
    func durableFile(_ name: String, of node: BrokerID, in path: String) -> DiskFile? {
        guard !nodesIgnoringFsync.contains(node), let directory = disks[node]?.directory(at: path)
        else {
            return nil
        }
        guard case .file(let file)? = directory.durable[name] else { return nil }
        return file
    }

    /// Returns the sorted names in the directory `path` that would survive a power loss. If the disk ignores fsync, all
    /// names count as durable.
    func durableNames(of node: BrokerID, in path: String) -> [String] {
        guard let directory = disks[node]?.directory(at: path) else { return [] }
        return (nodesIgnoringFsync.contains(node) ? directory.entries : directory.durable).keys
            .sorted()
    }

    /// Returns the node's log of a partition, from whichever log directory holds it.
    func log(of node: BrokerID, _ partition: TopicPartition, _ depth: OnDiskLogView.ContentView)
        -> OnDiskLogView?
    {
        log(of: node, in: location(of: partition, of: node, on: disks[node]).path, depth)
    }

    /// Returns the partition's log from the log directory in which the node's replica was last observed. Other log
    /// directories are not searched.
    func currentLog(of node: BrokerID, _ partition: TopicPartition) -> OnDiskLogView? {
        locations[ReplicaName(node: node, partition: partition)].flatMap {
            log(of: node, in: $0.path, .visible)
        }
    }

    /// Returns all logs of a partition in all log directories of the node. The result includes the set-aside logs.
    func allLogs(of node: BrokerID, _ partition: TopicPartition, _ depth: OnDiskLogView.ContentView)
        -> [OnDiskLogView]
    {
        let parents = (disks[node]?.paths ?? []).map {
            $0.split(separator: "/", omittingEmptySubsequences: false).dropLast()
        }
        return Set(parents.filter { $0.last == "\(partition)"[...] }).compactMap {
            log(of: node, in: $0.joined(separator: "/"), depth)
        }
    }

    /// Returns the partition's log on the node's replaced disk, or nil if no disk was replaced.
    func formerLog(of node: BrokerID, _ partition: TopicPartition) -> OnDiskLogView? {
        formerIDs[node].flatMap { id in
            durableLog(
                of: node, id, in: location(of: partition, of: node, on: formerDisks[id]).path)
        }
    }

    private func location(
        of partition: TopicPartition, of node: BrokerID, on disk: SimulatedDisk?
    ) -> LogLocation {
        if let last = locations[ReplicaName(node: node, partition: partition)],
            disk?.directory(at: last.path) != nil
        {
            return last
        }
        let all = (directories.dropFirst() + [directories[0]]).lazy.map {
            LogLocation(partition, in: $0)
        }
        return all.first { disk?.directory(at: $0.path) != nil }
            ?? futureLocation(of: partition, on: disk) ?? LogLocation(partition, in: directories[0])
    }

    /// Returns the location of the partition's future log, or nil if the disk has none. After a crash between the two
    /// renames of a swap, that log is the replica's only log, and the next startup promotes it.
    private func futureLocation(of partition: TopicPartition, on disk: SimulatedDisk?)
        -> LogLocation?
    {
        for directory in directories {
            for name in disk?.directory(at: directory)?.entries.keys.sorted() ?? [] {
                guard case .future(partition, _) = LogDirectoryName(name) else { continue }
                return LogLocation(name: name, in: directory)
            }
        }
        return nil
    }

    /// Returns the recovery point in the node's durable checkpoint file. Log recovery does not validate data below it.
    func recoveryPoint(of node: BrokerID, _ partition: TopicPartition) -> Offset {
        let directory = location(of: partition, of: node, on: disks[node]).directory
        guard let file = durableFile(RecoveryPointCache.fileName, of: node, in: directory) else {
            return .zero
        }
        return recoveryPoints.offset(
            of: partition, in: file,
            at: RecoveryPointCache.LogDirectoryKey(node: node, directory: directory))
    }

    /// Returns the log in the directory `path`, or nil if the node is not registered.
    func log(of node: BrokerID, in path: String, _ depth: OnDiskLogView.ContentView)
        -> OnDiskLogView?
    {
        disks[node].map { log(on: $0, of: node, nil, in: path, depth) }
    }

    /// Returns the durable log on the node's current or replaced disk with directory id `id`. Returns nil if the node
    /// never had that directory.
    func durableLog(of node: BrokerID, _ id: DirectoryID, in path: String) -> OnDiskLogView? {
        if id == directoryIDs[node] { return log(of: node, in: path, .durable) }
        guard let disk = formerDisks[id], formerIDs[node] == id else { return nil }
        return log(on: disk, of: node, id, in: path, .durable)
    }

    /// Returns an object for reading the journal that covers `log`. Each log directory has one journal.
    private func journal(on disk: SimulatedDisk, for log: LogKey) -> OnDiskJournalView {
        let directory = PathName.parent(of: log.path)
        let ignoresSyncs = nodesIgnoringFsync.contains(log.node)
        let key = LogKey(
            node: log.node, directoryID: log.directoryID, path: directory, isDurable: !ignoresSyncs)
        if let journal = journals[key] { return journal }
        let journal = OnDiskJournalView(disk, directory, ignoresSyncs: ignoresSyncs)
        journals[key] = journal
        return journal
    }

    private func log(
        on disk: SimulatedDisk, of node: BrokerID, _ directoryID: DirectoryID?, in path: String,
        _ depth: OnDiskLogView.ContentView
    ) -> OnDiskLogView {
        let key = LogKey(
            node: node, directoryID: directoryID, path: path,
            isDurable: depth == .durable && !nodesIgnoringFsync.contains(node))
        if let log = logs[key] { return log }
        let log = OnDiskLogView(
            disk, path, key.isDurable ? .durable : .visible,
            journal: journal(on: disk, for: key))
        logs[key] = log
        return log
    }
}

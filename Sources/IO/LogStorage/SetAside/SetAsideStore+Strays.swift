public import LogDirectories
internal import LogIntegrity
public import Model
public import Ports
public import Replication

extension SetAsideStore {
    /// Moves the stray logs of the log directory into the store, and returns their entries.
    public func moveStrayLogsIn(
        now: Timestamp, uniqueID: () -> UInt64
    ) throws(FileError) -> [SetAsideEntry] {
        var entries: [SetAsideEntry] = []
        for child in try fileSystem.list(logDirectory) where child.isDirectory {
            guard case .stray = LogDirectoryName(child.name),
                !LogDirectoryName.setAsideStores.contains(child.name),
                let dot = child.name.lastIndex(of: "."),
                case .log(let partition) = LogDirectoryName(String(child.name[..<dot]))
            else { continue }
            let source = PathName.join(logDirectory, child.name)
            var entry = SetAsideEntry(
                .strayLog, of: partition, topicID: nil, offsets: nil, at: now, uniqueID: uniqueID())
            try describeLog(at: source, in: &entry)
            do throws(FileError) {
                try moveIn(logAt: source, as: entry)
            } catch {
                if fileSystem.exists(source) { try fileSystem.removeTree(path(of: entry)) }
                throw error
            }
            entries.append(entry)
        }
        return entries
    }

    /// Moves the log at `source` into this store if an interrupted rebuild has left that log behind.
    ///
    /// If the process stops during or just after the swap of a rebuild, the old log stays on disk in a directory that
    /// is marked as deleted.
    ///
    /// To recognize this case, the method searches all log directories for the log that replaced `source`. The manifest
    /// file of the replacement records whether a rebuild created it.
    ///
    /// - Returns: The store's new entry, or nil if the log at `source` was deleted for another reason.
    public func moveInIfRebuilt(
        logAt source: String, _ evidence: SwapEvidence, now: Timestamp, uniqueID: () -> UInt64,
        reportRemoval: (DecidedRemoval) -> Void
    ) throws(FileError) -> SetAsideEntry? {
        for (name, path) in evidence.possibleReplacements(ofLogAt: source) {
            guard let head = try ManifestHead.read(in: path, on: fileSystem), head.isRebuilt,
                PathName.name(of: source) == LogDirectoryName.deleted(name, head.logID.uuid),
                RemovalPolicy.decideInRecovery(
                    on: nil, in: name, .interruptedRebuild, report: reportRemoval)
            else { continue }
            var entry = SetAsideEntry(
                .logReset, of: name, topicID: try topicID(ofLogAt: path), offsets: nil, at: now,
                uniqueID: uniqueID())
            entry.impact = .possiblyCommitted
            try moveIn(logAt: source, as: entry)
            return entry
        }
        return nil
    }

    /// Returns the topic ID of the log at `path`, or nil if its `partition.metadata` is missing or corrupt.
    private func topicID(ofLogAt path: String) throws(FileError) -> TopicID? {
        do throws(LogError) {
            return try PartitionMetadataFile(in: path, on: fileSystem).read()
        } catch .file(let error) {
            throw error
        } catch {
            return nil
        }
    }

    /// Adds a log's topic id and offsets to `entry`. A value that cannot be read stays unknown.
    private func describeLog(at source: String, in entry: inout SetAsideEntry) throws(FileError) {
        let segments = try fileSystem.list(source).compactMap { SegmentFileName($0.name) }
            .filter { $0.kind == .log }
        entry.impact = segments.isEmpty ? .noLoss : .committed
        do throws(LogError) {
            if let first = segments.first, let last = segments.last {
                let fileSystem = fileSystem
                let file = try onDisk { () throws(FileError) in
                    try fileSystem.open(PathName.join(source, last.description), .read)
                }
                defer { file.close() }
                let size = Int(try file.sizeOnDisk())
                let end = try BatchSearch(file: file, end: size).chain(from: 0).nextOffset
                entry.offsets = first.offset..<max(end ?? last.offset, last.offset)
                if segments.count == 1, size == 0 { entry.impact = .noLoss }
            }
            entry.topicID = try PartitionMetadataFile(in: source, on: fileSystem).read()
        } catch .file(let error) {
            throw error
        } catch {
            entry.topicID = nil
        }
        // A log's first sync stores its topic ID, so a log without a topic ID has never been synced. Its records can be
        // committed only if the topic acknowledges writes without waiting for a sync. Therefore report the records as
        // "possibly committed" instead of "committed".
        if entry.topicID == nil, entry.impact == .committed { entry.impact = .possiblyCommitted }
    }
}

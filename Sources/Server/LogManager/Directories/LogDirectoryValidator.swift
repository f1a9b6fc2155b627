package import Configuration
internal import Health
internal import LogDirectories
internal import LogStorage
internal import Model
package import Ports
package import ServerCore

/// The startup check that validates each directory's `meta.properties` and then locks the directory.
package struct LogDirectoryValidator {
    private struct Identity {
        let path: String
        /// The stored directory ID, or nil if the directory has none yet.
        let id: DirectoryID?
        let form: LockedLogDirectory.IDForm
    }

    private let configuration: NodeConfiguration
    private let fileSystem: any FileSystem
    private let directoryFailed: (_ path: String, _ cause: String) -> Void
    private var identities: [Identity] = []
    /// The directories that failed, in the order found.
    private var failures: [(path: String, error: LogError)] = []
    /// The cluster ID of the first directory, which all others must match.
    private(set) var clusterID = ""

    /// - Parameter directoryFailed: Called for each failed directory without which the node can start.
    package init(
        _ configuration: NodeConfiguration, _ fileSystem: any FileSystem,
        directoryFailed: @escaping (_ path: String, _ cause: String) -> Void
    ) {
        self.configuration = configuration
        self.fileSystem = fileSystem
        self.directoryFailed = directoryFailed
    }

    /// Validates the directories. The method neither writes nor locks.
    package mutating func validate() throws(StartError) {
        for path in configuration.directories {
            let found: MetaProperties?
            do throws(LogError) {
                found = try properties(at: path)
            } catch {
                try skipFailedDirectory(path, error)
                continue
            }
            try identify(path, found)
        }
        try requireLogDirectory(among: identities.map(\.path))
    }

    private func requireLogDirectory(among usable: [String]) throws(StartError) {
        guard !usable.contains(where: configuration.logDirectories.contains) else { return }
        throw StartError(
            failures.first.map { LogDirectory.errorMessage(for: $0.error, at: $0.path) }
                ?? "log.dirs is empty")
    }

    private func properties(at path: String) throws(LogError) -> MetaProperties? {
        let found = try MetaProperties.read(in: path, on: fileSystem)
        if found != nil, !hasReserve(path) {
            try LogDirectory.checkFreeSpace(at: path, on: fileSystem)
        }
        return found
    }

    /// Returns true if the directory has a `DiskReserve`, which lets the node start although the disk is full. Returns
    /// false if the reserve file cannot be read.
    private func hasReserve(_ path: String) -> Bool {
        do throws(FileError) {
            return try DiskReserve.size(in: path, on: fileSystem) != nil
        } catch {
            return false
        }
    }

    private mutating func identify(
        _ path: String, _ found: MetaProperties?
    ) throws(StartError) {
        guard let properties = found else {
            throw StartError(
                "\(path) is not formatted: \(path)/meta.properties does not exist. To fix this, "
                    + [Remedy.mountDisk, .formatDirectories()].text)
        }
        guard let cluster = properties.clusterID else {
            throw StartError(
                "\(path)/meta.properties has no cluster.id. Copy that line from the meta.properties of "
                    + "another directory of the cluster.")
        }
        let id = properties.directoryID
        if identities.isEmpty { clusterID = cluster }
        if let fault = properties.mismatch(
            clusterID: clusterID, nodeID: configuration.nodeID, in: path)
        {
            throw StartError(fault)
        }
        if id != nil, let duplicate = identities.first(where: { $0.id == id }) {
            throw StartError(
                "\(path) and \(duplicate.path) have the same directory.id, so one is a copy of the "
                    + "other. Remove one of them from log.dirs.")
        }
        let form: LockedLogDirectory.IDForm =
            id == nil ? .missing : properties.isDirectoryIDHidden ? .hidden : .entry
        identities.append(Identity(path: path, id: id, form: form))
    }

    /// Locks the validated directories, and returns the usable ones. A directory without a directory ID gets a random
    /// ID, which `LockedLogDirectory.storeID` stores later.
    mutating func lock(entropy: any RandomSource) throws(StartError) -> [LockedLogDirectory] {
        var directories: [LockedLogDirectory] = []
        do throws(StartError) {
            for one in identities {
                let id = one.id ?? DirectoryID(UUID.random { entropy.next() })
                do throws(LogError) {
                    directories.append(
                        LockedLogDirectory(
                            directory: try LogDirectory(one.path, on: fileSystem),
                            handle: handle(of: id, at: one.path), idForm: one.form))
                } catch {
                    try skipFailedDirectory(one.path, error)
                }
            }
            try requireLogDirectory(among: directories.map(\.handle.path))
        } catch {
            for taken in directories { taken.directory.release() }
            throw error
        }
        return directories
    }

    /// Skips a directory whose disk has failed. Throws if it is the metadata directory or the error is not a disk
    /// failure.
    private mutating func skipFailedDirectory(_ path: String, _ error: LogError) throws(StartError)
    {
        guard path != configuration.metadataDirectory, error.isDiskFailure else {
            throw StartError(LogDirectory.errorMessage(for: error, at: path))
        }
        failures.append((path, error))
        directoryFailed(path, LogDirectory.errorMessage(for: error, at: path))
    }

    private func handle(of id: DirectoryID, at path: String) -> LogDirectoryHandle {
        LogDirectoryHandle(
            id: id, path: path, flusher: fileSystem.makeFlusher(for: path),
            background: fileSystem.makeFlusher(for: path),
            journal: Journal(in: path, flusher: fileSystem.makeFlusher(for: path), on: fileSystem),
            makeThread: { [fileSystem] in fileSystem.makeFlusher(for: path) })
    }

    /// Returns an offline handle for a failed log directory. The directory ID comes from the directory itself if it
    /// could be read, or else from the registration files of the other directories.
    func failedHandle(at path: String, besides others: [LockedLogDirectory]) -> LogDirectoryHandle {
        let own = identities.first { $0.path == path }?.id
        let remembered = others.lazy.compactMap { open in
            RegistrationFile(in: open.handle.path, on: fileSystem).directories()[path]
        }.first
        let offlineHandle = handle(of: own ?? remembered ?? .lost, at: path)
        _ = offlineHandle.fail()
        return offlineHandle
    }
}

extension LogError {
    /// True if the error affects only one disk: an I/O error, a read-only file system or missing permissions.
    fileprivate var isDiskFailure: Bool {
        guard case .file(let error) = self else { return false }
        switch error.kind {
        case .failed, .readOnly, .notPermitted: return true
        case .notFound, .alreadyExists, .noSpace, .tooManyOpenFiles, .locked: return false
        }
    }
}

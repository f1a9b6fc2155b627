internal import Bytes
internal import Model
package import Ports
internal import StreamsCore

/// The locked directory in which an instance keeps its process ID, its `StateSummary` and the state of its tasks.
package struct StateDirectory {
    private static let processIDFile = "martlet-process-id"
    private static let summaryFile = "martlet-topology-state"
    private static let fileBytesMax = 16 << 20

    let path: String
    private let fileSystem: any FileSystem
    private let lock: any DirectoryLock

    /// Creates and locks the application's directory.
    package init(_ settings: InstanceSettings, fileSystem: any FileSystem) throws(ApplicationError)
    {
        path = "\(settings.runtime.stateDirectory)/\(settings.applicationID)"
        self.fileSystem = fileSystem
        do {
            try fileSystem.createDirectory(path, withParents: true)
            lock = try fileSystem.lock(path)
        } catch {
            guard error.kind == .locked else { throw ApplicationError(error) }
            throw ApplicationError(
                .stateDirectory,
                "The state directory \(path) is locked by another instance. Give each instance its own state.dir."
            )
        }
    }

    package func unlock() { lock.release() }

    /// Returns the saved process ID in the format of Java's `UUID`. The first start generates and saves the ID.
    func loadProcessID(entropy: any RandomSource) throws(ApplicationError) -> String {
        if let text = try readFile(Self.processIDFile) {
            let groups = text.split(whereSeparator: { $0 == "-" || $0 == "\n" })
            guard groups.map(\.count) == [8, 4, 4, 4, 12], groups.joined().allSatisfy(\.isHexDigit)
            else {
                throw corruptFileError(of: Self.processIDFile)
            }
            return groups.joined(separator: "-")
        }
        let uuid = UUID.random(entropy.next)
        let groups = [
            (uuid.high >> 32, 8), (uuid.high >> 16, 4), (uuid.high, 4), (uuid.low >> 48, 4),
            (uuid.low, 12),
        ]
        let id = groups.map { String(String($0 | 1 << 63, radix: 16).suffix($1)) }.joined(
            separator: "-")
        try writeFile(id + "\n", to: Self.processIDFile)
        return id
    }

    /// Compares the topology's stores and repartition topics with the saved summary. If the topology no longer uses
    /// some of the saved state, this method throws, or returns the difference if `allowsOrphans` is true.
    func checkTopology(_ summary: StateSummary, allowsOrphans: Bool) throws(ApplicationError)
        -> String?
    {
        let text = try readFile(Self.summaryFile)
        guard text != summary.text else { return nil }
        var difference: String?
        if let text {
            guard let previous = StateSummary(text: text) else {
                throw corruptFileError(of: Self.summaryFile)
            }
            difference = summary.orphanedState(since: previous)
        }
        if let difference, !allowsOrphans {
            throw ApplicationError(
                .orphanedState,
                "The topology no longer uses some of the state in \(path):\n\(difference)\nGive the stores and "
                    + "operators their previous names. To abandon the state, set allow.orphaned.state=true."
            )
        }
        return difference
    }

    /// Saves the summary that `checkTopology` reads at the next start.
    func save(_ summary: StateSummary) throws(ApplicationError) {
        if try readFile(Self.summaryFile) != summary.text {
            try writeFile(summary.text, to: Self.summaryFile)
        }
    }

    /// Deletes all local state except the process ID, which the next start needs to fence the old producers.
    package func removeState() throws(ApplicationError) {
        do {
            for entry in try fileSystem.list(path)
            where entry.isDirectory || entry.name == Self.summaryFile {
                try fileSystem.removeTree("\(path)/\(entry.name)")
            }
        } catch {
            throw ApplicationError(error)
        }
    }

    private func corruptFileError(of name: String) -> ApplicationError {
        ApplicationError(
            .stateDirectory,
            "The file \(path)/\(name) is corrupt. Delete the file, and start the application again."
        )
    }

    private func readFile(_ name: String) throws(ApplicationError) -> String? {
        guard fileSystem.exists("\(path)/\(name)") else { return nil }
        do {
            let file = try fileSystem.open("\(path)/\(name)", .read)
            defer { file.close() }
            let size = Int(min(try file.size(), Int64(Self.fileBytesMax)))
            return String(decoding: try file.read(at: 0, count: size).array, as: UTF8.self)
        } catch {
            throw ApplicationError(error)
        }
    }

    private func writeFile(_ text: String, to name: String) throws(ApplicationError) {
        do {
            let file = try fileSystem.open("\(path)/\(name).tmp", .replace)
            defer { file.close() }
            try file.write([SharedBytes(utf8: text)], at: 0)
            try file.sync()
            try fileSystem.rename("\(path)/\(name).tmp", to: "\(path)/\(name)")
            try fileSystem.syncDirectory(path)
        } catch {
            throw ApplicationError(error)
        }
    }
}

extension ApplicationError {
    init(_ error: FileError) {
        self.init(
            .stateDirectory,
            "The state directory is not usable: \(error). Check the directory's permissions and free space."
        )
    }
}

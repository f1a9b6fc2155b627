internal import Bytes
internal import Configuration
internal import Model
package import Ports
package import ServerCore

/// An empty marker file that identifies where a registered broker last used a log directory. The file's name contains a
/// hash of the host name, the listeners and the directory's path.
///
/// At startup, a broker computes this hash again and compares it with the file's name. After an ordinary restart, the
/// hashes match. If they differ, the broker might be running on a copy of another broker's log directory. The directory
/// ID and the advertised address cannot reveal such a copy, because both brokers can have the same values
/// (docs/design/replication.md).
package struct LocationMarker: Sendable {
    private static let prefix = ".martlet_location."
    private static let hostNamePath = "/proc/sys/kernel/hostname"

    private let directory: String
    private let fileSystem: any FileSystem
    private let name: String

    /// Describes the present location of `directory`.
    package init(of directory: String, _ node: Node) {
        self.directory = directory
        fileSystem = node.world.fileSystem
        let listeners = node.configuration.brokerListeners.map { "\($0.host):\($0.port)" }
        let location = SharedBytes(
            utf8: "\(Self.hostName(on: fileSystem)) \(listeners) \(directory)")
        name = Self.prefix + String(location.crc32c(0..<location.count), radix: 16)
    }

    private static func hostName(on fileSystem: any FileSystem) -> String {
        do throws(FileError) {
            let file = try fileSystem.open(hostNamePath, .read)
            defer { file.close() }
            return try file.read(at: 0, count: 256).utf8 ?? ""
        } catch {
            // Without procfs, the listeners and the path identify the location.
            return ""
        }
    }

    /// Returns true if the directory's files include a marker, and that marker describes another location.
    package func differs(from files: [String]) -> Bool {
        !files.contains(name) && files.contains { $0.hasPrefix(Self.prefix) }
    }

    /// Replaces the directory's marker without a sync. Does nothing on a full disk. Blocks on disk I/O.
    package func write() throws(FileError) {
        guard !fileSystem.exists("\(directory)/\(name)") else { return }
        for entry in try fileSystem.list(directory) where entry.name.hasPrefix(Self.prefix) {
            try fileSystem.remove("\(directory)/\(entry.name)")
        }
        do throws(FileError) {
            try fileSystem.open("\(directory)/\(name)", .create).close()
        } catch {
            guard error.kind == .noSpace else { throw error }
        }
    }
}

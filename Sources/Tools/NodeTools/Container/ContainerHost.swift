internal import Model
internal import Platform
internal import Ports
internal import ToolKit

/// The host name, mounts and files of a container, which its configuration depends on.
///
/// Tests create one from literal values, so that they need neither a container nor files.
struct ContainerHost {
    var hostName: String
    /// The paths at which a volume or a file is mounted.
    var mountPoints: Set<String>
    var exists: (_ path: String) -> Bool
    var read: (_ path: String) throws(ToolFailure) -> String
    /// Returns a new random string that is fit for a password.
    var makeSecret: () -> String

    /// Returns the host name, mounts and files of the container or machine that this process runs in.
    static func current(_ host: ToolContext) throws(ToolFailure) -> ContainerHost {
        let entropy = LinuxEntropy()
        let mounts = try host.text(ofFile: "/proc/self/mounts").split(separator: "\n")
        return ContainerHost(
            hostName: HostProcess.hostName,
            mountPoints: Set(
                mounts.compactMap { $0.split(separator: " ").dropFirst().first.map(String.init) }),
            exists: { host.fileSystem.exists($0) },
            read: { path throws(ToolFailure) in try host.text(ofFile: path) },
            makeSecret: { UUID.random { entropy.next() }.description })
    }

    /// The default for `log.dirs`. Each Kafka image has its own data directory; this is the one at which a volume is
    /// mounted.
    ///
    /// The choice depends on the mounts rather than on the variable names, because compose files often mix the
    /// variables of several images.
    var dataDirectory: String {
        let layouts = [
            (["/bitnami", "/bitnami/kafka", "/bitnami/kafka/data"], "/bitnami/kafka/data"),
            (["/kafka"], "/kafka/kafka-logs-\(hostName)"),
            (["/tmp/kraft-combined-logs"], "/tmp/kraft-combined-logs"),
            (["/tmp/kafka-logs"], "/tmp/kafka-logs"),
        ]
        return layouts.first { !mountPoints.isDisjoint(with: $0.0) }?.1 ?? "/var/lib/kafka/data"
    }
}

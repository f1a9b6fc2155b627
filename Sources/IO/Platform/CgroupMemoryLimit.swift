/// The memory limit of this process's control group (cgroup v1 or v2), and its division between the processes of a
/// node.
///
/// The broker process and the child process that serves the console and the schema registry run in the same control
/// group, so the kernel counts their memory against the same limit.
public struct CgroupMemoryLimit: Hashable, Sendable {
    /// The limit for all processes of the control group, in bytes.
    public let totalBytes: Int

    /// True if the kernel's socket buffers count towards the limit. Cgroup v1 has a separate counter for them.
    public let includesSocketBuffers: Bool

    public init(totalBytes: Int, includesSocketBuffers: Bool = false) {
        (self.totalBytes, self.includesSocketBuffers) = (totalBytes, includesSocketBuffers)
    }

    /// The bytes that are reserved for the child process: a quarter of the limit.
    public var childProcessBytes: Int { totalBytes / 4 }

    /// The bytes that remain for the broker process.
    public var brokerProcessBytes: Int { totalBytes - childProcessBytes }

    /// The memory limit of the running process, or nil if the process has no limit.
    public static var current: CgroupMemoryLimit? { read(CgroupHierarchy.systemFile) }

    /// Cgroup v1 reports "no limit" as a number close to `Int64.max`, which depends on the page size.
    private static let unlimitedThreshold = 1 << 60

    /// Returns the smallest limit of the process's cgroup and its visible ancestors, or nil if none has a limit.
    ///
    /// - Parameter file: Returns the content of a file, or nil if the file cannot be read.
    static func read(_ file: (String) -> String?) -> CgroupMemoryLimit? {
        CgroupHierarchy.directories(controller: "memory", file)
            .flatMap { directory in
                limitFields(in: directory, file)
                    .compactMap { Int($0) }  // Cgroup v2 reports "no limit" as "max".
                    .filter { $0 > 0 && $0 < unlimitedThreshold }
                    .map {
                        CgroupMemoryLimit(totalBytes: $0, includesSocketBuffers: directory.isV2)
                    }
            }
            .min { $0.totalBytes < $1.totalBytes }
    }

    private static func limitFields(
        in directory: CgroupHierarchy.Directory, _ file: (String) -> String?
    ) -> [Substring] {
        func fields(_ name: String) -> [Substring] {
            (file("\(directory.path)/\(name)") ?? "").split(whereSeparator: \.isWhitespace)
        }
        // The kernel throttles a cgroup above `memory.high` so heavily that the value is a limit in practice.
        if directory.isV2 { return fields("memory.max") + fields("memory.high") }
        // `memory.stat` also reports the limit of an ancestor that is not visible inside a container.
        let inherited = fields("memory.stat").drop { $0 != "hierarchical_memory_limit" }
        return fields("memory.limit_in_bytes") + Array(inherited.dropFirst().prefix(1))
    }
}

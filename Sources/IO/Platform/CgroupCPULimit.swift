internal import Ports

/// The CPU quota of this process's control group (cgroup v1 or v2), rounded up to whole CPUs.
enum CgroupCPULimit {
    /// The CPU limit of the running process, or nil if there is none.
    static var current: Int? {
        read { path in
            do throws(FileError) {
                return try LinuxFileSystem().text(of: path)
            } catch {
                // The root cgroup and cgroups without the CPU controller have no quota files.
                return nil
            }
        }
    }

    /// Returns the smallest quota of the process's cgroup and its visible ancestors, or nil if none has a quota.
    ///
    /// - Parameter file: Returns the content of a file, or nil if the file cannot be read.
    static func read(_ file: (String) -> String?) -> Int? {
        let mounts = (file("/proc/self/mountinfo") ?? "").split(separator: "\n")
            .compactMap { Mount($0) }
        var limits: [Int] = []
        for line in (file("/proc/self/cgroup") ?? "").split(separator: "\n") {
            // hierarchy-id:controllers:path. The v2 hierarchy lists no controllers.
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { continue }
            let isV2 = fields[1].isEmpty
            guard isV2 || fields[1].split(separator: ",").contains("cpu") else { continue }
            for mount in mounts where mount.isV2 == isV2 {
                limits += mount.directories(of: fields[2]).compactMap {
                    quota(in: $0, isV2: isV2, file)
                }
            }
        }
        return limits.min()
    }

    private static func quota(in directory: String, isV2: Bool, _ file: (String) -> String?) -> Int?
    {
        let names = isV2 ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
        let fields = names.flatMap {
            (file("\(directory)/\($0)") ?? "").split(whereSeparator: \.isWhitespace)
        }
        // An unlimited quota is "max" in v2 and -1 in v1.
        guard fields.count == 2, let quota = Int(fields[0]), let period = Int(fields[1]),
            quota > 0, period > 0
        else { return nil }
        return (quota - 1) / period + 1
    }

    /// A mounted cgroup hierarchy that can hold CPU quotas.
    private struct Mount {
        /// The cgroup that is visible at the mount point.
        let root: [Substring]
        let point: Substring
        let isV2: Bool

        /// Parses a line of `/proc/self/mountinfo`; see proc_pid_mountinfo(5).
        init?(_ line: Substring) {
            let fields = line.split(separator: " ")
            guard let dash = fields.firstIndex(of: "-"), dash >= 5, dash + 3 < fields.count else {
                return nil
            }
            isV2 = fields[dash + 1] == "cgroup2"
            let hasCPU = fields[dash + 3].split(separator: ",").contains("cpu")
            guard isV2 || (fields[dash + 1] == "cgroup" && hasCPU) else { return nil }
            root = fields[3].split(separator: "/")
            point = fields[4]
        }

        /// The directories of a cgroup and of its ancestors under this mount.
        func directories(of cgroup: Substring) -> [String] {
            let path = cgroup.split(separator: "/")
            let below = path.starts(with: root) ? Array(path.dropFirst(root.count)) : []
            return (0...below.count).map { ([point] + below.prefix($0)).joined(separator: "/") }
        }
    }
}

/// The CPU quota of this process's control group (cgroup v1 or v2), rounded up to whole CPUs.
enum CgroupCPULimit {
    /// The CPU limit of the running process, or nil if there is none.
    static var current: Int? { read(CgroupHierarchy.systemFile) }

    /// Returns the smallest quota of the process's cgroup and its visible ancestors, or nil if none has a quota.
    ///
    /// - Parameter file: Returns the content of a file, or nil if the file cannot be read.
    static func read(_ file: (String) -> String?) -> Int? {
        CgroupHierarchy.directories(controller: "cpu", file).compactMap {
            quota(in: $0.path, isV2: $0.isV2, file)
        }.min()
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
}

import Testing

@testable import Platform

@Suite("The cgroup CPU limit")
struct CgroupCPULimitTests {
    @Test(
        arguments: [("max 100000", nil), ("50000 100000", 1), ("250000 100000", 3), ("1 0", nil)]
            as [(String, Int?)])
    func `a cgroup v2 CPU quota is rounded up to whole CPUs`(quota: String, limit: Int?) {
        let files = [
            "/proc/self/cgroup": "0::/\n",
            "/proc/self/mountinfo": "30 20 0:26 / /sys/fs/cgroup ro shared:4 - cgroup2 cgroup rw\n",
            "/sys/fs/cgroup/cpu.max": quota + "\n",
        ]
        #expect(CgroupCPULimit.read { files[$0] } == limit)
    }

    @Test func `the CPU limit comes from an ancestor cgroup if that cgroup has a smaller quota`() {
        let files = [
            "/proc/self/cgroup": "0::/pod/container\n",
            "/proc/self/mountinfo": "30 20 0:26 / /cg rw - cgroup2 cgroup rw\n",
            "/cg/pod/cpu.max": "200000 100000\n", "/cg/pod/container/cpu.max": "800000 100000\n",
        ]
        #expect(CgroupCPULimit.read { files[$0] } == 2)
    }

    @Test(arguments: [("400000", 4), ("-1", nil)] as [(String, Int?)])
    func `the cgroup v1 CPU quota is read from a container's own cgroup mount`(
        quota: String, limit: Int?
    ) {
        let files = [
            "/proc/self/cgroup": "3:cpuset:/docker/a\n2:cpu,cpuacct:/docker/a\n0::/\n",
            "/proc/self/mountinfo":
                "31 20 0:27 /docker/a /cg/cpu ro - cgroup cgroup rw,cpu,cpuacct\n",
            "/cg/cpu/cpu.cfs_quota_us": quota + "\n", "/cg/cpu/cpu.cfs_period_us": "100000\n",
        ]
        #expect(CgroupCPULimit.read { files[$0] } == limit)
    }
}

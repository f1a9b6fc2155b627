import Testing

@testable import Platform

@Suite("The cgroup memory limit")
struct CgroupMemoryLimitTests {
    @Test(arguments: [
        ("134217728", "max", Int?(128 << 20)), ("max", "1048576", 1 << 20), ("max", "max", nil),
    ])
    func `the cgroup v2 memory limit is the smaller of the hard limit and the throttling limit`(
        max: String, high: String, limit: Int?
    ) {
        let files = [
            "/proc/self/cgroup": "0::/pod/container\n",
            "/proc/self/mountinfo": "30 20 0:26 / /cg rw - cgroup2 cgroup rw\n",
            "/cg/pod/memory.max": max + "\n", "/cg/pod/container/memory.max": "max\n",
            "/cg/pod/container/memory.high": high + "\n",
        ]
        #expect(CgroupMemoryLimit.read { files[$0] }?.totalBytes == limit)
    }

    @Test(arguments: [
        ("134217728", "134217728", Int?(128 << 20)), ("9223372036854771712", "1048576", 1 << 20),
        ("9223372036854771712", "9223372036854771712", nil),
    ])
    func `the cgroup v1 memory limit includes the limit of an ancestor outside the container`(
        own: String, inherited: String, limit: Int?
    ) {
        let files = [
            "/proc/self/cgroup": "4:memory:/docker/a\n2:cpu:/docker/a\n0::/\n",
            "/proc/self/mountinfo":
                "31 20 0:27 /docker/a /cg/memory ro - cgroup cgroup rw,memory\n",
            "/cg/memory/memory.limit_in_bytes": own + "\n",
            "/cg/memory/memory.stat": "rss 4096\nhierarchical_memory_limit \(inherited)\nswap 1\n",
        ]
        #expect(CgroupMemoryLimit.read { files[$0] }?.totalBytes == limit)
    }

    @Test func `a quarter of the memory limit is reserved for the child process`() {
        let limit = CgroupMemoryLimit(totalBytes: 128 << 20)
        #expect(limit.childProcessBytes == 32 << 20)
        #expect(limit.brokerProcessBytes == 96 << 20)
    }
}

internal import Platform
internal import ServerCore

extension MemoryPlan {
    /// The plan for the broker's share of this process's cgroup memory limit.
    static var ofCurrentCgroup: MemoryPlan {
        let cgroup = CgroupMemoryLimit.current
        var plan = MemoryPlan(
            limit: cgroup?.brokerProcessBytes,
            chargesSocketBuffers: cgroup?.includesSocketBuffers == true)
        if let threshold = plan.stateThresholdBytes {
            let monitor = ProcessMemoryMonitor(thresholdBytes: threshold)
            plan.isStateMemoryExhausted = { monitor.isExceeded }
        }
        return plan
    }
}

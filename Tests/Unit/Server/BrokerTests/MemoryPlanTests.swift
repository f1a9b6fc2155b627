import Testing

@testable import ServerCore

@Suite("The division of the memory limit")
struct MemoryPlanTests {
    @Test func `a node without a memory limit keeps the default budgets`() {
        let plan = MemoryPlan.unlimited
        #expect(
            plan.requestBytes == RequestBudget.defaultLimit
                && plan.responseBytes == ResponseBudget.defaultLimit)
        #expect(plan.connectionsMax == .max && plan.requestSizeMax == .max)
        #expect(!plan.isSmall && plan.socketBufferBytes == nil)
    }

    @Test(arguments: [(1, 2), (2, 2), (6, 6), (8, 8), (192, 8)])
    func `a node has one data loop per processor, but at least 2 and at most 8`(
        processorCount: Int, expected: Int
    ) {
        let plan = MemoryPlan.unlimited
        #expect(plan.dataLoopCount(configured: nil, processorCount: processorCount) == expected)
    }

    @Test(arguments: [1, 8, 64])
    func `the configured number of data loops overrides the number of processors`(count: Int) {
        #expect(MemoryPlan.unlimited.dataLoopCount(configured: count, processorCount: 4) == count)
    }

    @Test(arguments: [nil, 16])
    func `a memory limit lowers the number of data loops`(configured: Int?) {
        let plan = MemoryPlan(limit: 192 << 20)
        #expect(plan.dataLoopCount(configured: configured, processorCount: 16) == 4)
    }

    @Test(arguments: [1, 96 << 20, 768 << 20, 48 << 30])
    func `the budgets fit into the memory limit and allow a batch of the default size`(limit: Int)
        throws
    {
        let plan = MemoryPlan(limit: limit)
        let budgets = [
            2 * plan.requestBytes, 5 * plan.peerRequestBytes, plan.responseBytes,
            plan.fileBufferBytes,
            plan.replicaFetchBytes, plan.decompressedBytesMax, plan.cleanerBytes,
            4 * plan.journalBytes(directoryCount: 4),
            plan.fetchSessionPartitionsMax * MemoryPlan.bytesPerSessionPartition,
            plan.connectionsMax * MemoryPlan.bytesPerConnection,
        ]
        let available = try #require(plan.limit)
        #expect(budgets.reduce(0, +) < available)
        #expect(plan.requestSizeMax >= 2 << 20 && plan.decompressedBytesMax >= 2 << 20)
    }

    @Test(arguments: [24 << 20, 96 << 20, 384 << 20, 767 << 20])
    func
        `the connections of a small node fit into a third of its limit together with their socket buffers`(
            limit: Int
        ) throws
    {
        let plan = MemoryPlan(limit: limit, chargesSocketBuffers: true)
        let bytes = MemoryPlan.bytesPerConnection + 4 * (try #require(plan.socketBufferBytes))
        #expect(plan.connectionsMax * bytes <= limit / 3 && plan.connectionsMax > 80)
    }

    @Test func `a connection counts towards its limit until its slot is released`() {
        let counter = ConnectionCounter()
        var slot = counter.acquire(limit: 1)
        #expect(slot != nil && counter.acquire(limit: 1) == nil)
        slot = nil
        #expect(counter.acquire(limit: 1) != nil)
    }
}

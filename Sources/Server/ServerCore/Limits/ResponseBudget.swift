internal import Synchronization
public import Wire

/// The node-wide memory budget for responses that clients have not read yet. Safe to use from any thread.
///
/// The node takes a further measure each time the memory usage reaches one of four levels (docs/design/requests.md):
///
/// - `copyLimit`: Fetch responses stop copying small record sets into memory, and send them from the segment files.
/// - `limit`: A connection with unread responses cannot start another request. A read-only request with a large
///   response waits until memory is free. Small responses and fetch responses never wait, so producers, consumers and
///   followers can proceed.
/// - `evictionLimit`: The node closes the connections of clients that do not read their responses. While any request
///   waits for memory, the node closes these connections regardless of the level.
/// - `hardLimit`: Some requests cannot wait for memory, such as requests that change data. If a large response to such
///   a request would exceed this level, the node closes the request's connection.
public final class ResponseBudget: Sendable {
    /// The default size in bytes of the response memory budget.
    static let defaultLimit = 128 << 20
    /// The default maximum size in bytes of one response. A larger `socket.request.max.bytes` raises it.
    static let defaultResponseMax = 100 << 20
    /// The size above which a response reserves memory before it is encoded. A connection is also charged to the budget
    /// once its unread responses reach this size.
    public static let smallMax = 64 << 10
    /// The total size of the requests that may wait for memory.
    static let waitingBytesMax = 32 << 20
    /// The minimum number of bytes that each waiting request counts toward `waitingBytesMax`.
    static let waitingBytesMin = 4 << 10

    private struct Waiter {
        let size: Int
        let requestBytes: Int
        let resume: @Sendable (ResponseReservation) -> Void
    }

    private struct Waiters {
        /// The waiting requests, sorted so that the one with the smallest response is last. Ties go to the oldest
        /// request.
        var list: [Waiter] = []
        var requestBytes = 0
    }

    /// The size in bytes of the largest response. Records in fetch responses are limited by `fetch.max.bytes` instead.
    public let responseMax: Int
    /// The value of `smallMax` for this budget. It is lower on a node with little memory.
    public let unchargedMax: Int
    let limit: Int
    public let copyLimit: Int
    let evictionLimit: Int
    let hardLimit: Int
    private let usedBytes = Atomic<Int>(0)
    private let waiters = Mutex(Waiters())

    init(
        limit: Int = defaultLimit, responseMax: Int = defaultResponseMax,
        unchargedMax: Int = smallMax
    ) {
        self.unchargedMax = unchargedMax
        self.limit = limit
        self.responseMax = responseMax
        copyLimit = limit / 4
        evictionLimit = limit + limit / 2
        // One response may overshoot `limit`. The rest is for responses that cannot wait.
        hardLimit = limit + responseMax + limit / 4
    }

    /// The number of bytes that are reserved.
    public var used: Int { usedBytes.load(ordering: .relaxed) }

    /// The number of requests that are waiting for memory.
    public var waitingCount: Int { waiters.withLock { $0.list.count } }

    public var isFull: Bool { used >= limit }

    /// Whether connections that do not read their responses must be closed.
    public var mustEvict: Bool { used >= evictionLimit || waitingCount > 0 }

    /// Charges already allocated memory to the budget, even if that exceeds the limit.
    public func charge(_ size: Int) -> ResponseReservation {
        usedBytes.add(size, ordering: .relaxed)
        return ResponseReservation(size, of: self)
    }

    /// Reserves memory for a response that is not encoded yet. Returns nil if the budget does not allow it.
    public func reserve(_ size: Int, canWait: Bool) -> ResponseReservation? {
        waiters.withLock { _ in
            (canWait ? used < limit : used + size <= hardLimit) ? charge(size) : nil
        }
    }

    /// Calls `resume` once, on any thread, when `size` bytes are reserved. Smaller responses go first.
    ///
    /// - Returns: False, without calling `resume`, if `waitingBytesMax` would be exceeded.
    public func wait(
        for size: Int, requestBytes: Int,
        resume: @escaping @Sendable (ResponseReservation) -> Void
    ) -> Bool {
        let counted = max(requestBytes, Self.waitingBytesMin)
        let waitingMax = min(Self.waitingBytesMax, max(limit, 4 << 20))
        let isQueued = waiters.withLock { waiters in
            guard waiters.requestBytes + counted <= waitingMax else { return false }
            waiters.requestBytes += counted
            let position = waiters.list.firstIndex { $0.size <= size } ?? waiters.list.count
            waiters.list.insert(
                Waiter(size: size, requestBytes: counted, resume: resume), at: position)
            return true
        }
        resumeWaiters()
        return isQueued
    }

    fileprivate func release(_ size: Int) {
        usedBytes.subtract(size, ordering: .relaxed)
        resumeWaiters()
    }

    private func resumeWaiters() {
        while let (waiter, reservation) = nextWaiter() { waiter.resume(reservation) }
    }

    private func nextWaiter() -> (Waiter, ResponseReservation)? {
        waiters.withLock { waiters in
            guard used < limit, let waiter = waiters.list.popLast() else { return nil }
            waiters.requestBytes -= waiter.requestBytes
            return (waiter, charge(waiter.size))
        }
    }
}

/// A share of the `ResponseBudget`. The memory returns to the budget when this object is released.
public final class ResponseReservation: Sendable {
    let size: Int
    private let budget: ResponseBudget

    fileprivate init(_ size: Int, of budget: ResponseBudget) {
        self.size = size
        self.budget = budget
    }

    deinit { budget.release(size) }
}

extension ApiKey {
    /// Whether the broker may drop a response of this API and run the request again when memory is available.
    /// That holds for read-only APIs that nodes do not send to each other.
    public var canWaitForResponseMemory: Bool { Self.repeatable.contains(self) }

    private static let repeatable: Set<ApiKey> = [
        .metadata, .describeTopicPartitions, .describeConfigs, .listConfigResources,
        .describeLogDirs, .describeProducers, .describeAcls, .describeClientQuotas,
        .describeUserScramCredentials, .describeDelegationToken, .listGroups, .describeGroups,
        .consumerGroupDescribe, .shareGroupDescribe, .streamsGroupDescribe, .offsetFetch,
        .describeShareGroupOffsets, .listTransactions, .describeTransactions, .describeRemoteLogs,
        .describeControllerHealth,
    ]
}

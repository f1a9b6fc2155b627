internal import CPlatform
internal import Glibc
public import Ports
internal import Synchronization

/// A process-wide count of open file descriptors (files and sockets). It is thread-safe.
public enum Descriptors {
    /// The initial value accounts for descriptors that are not counted, such as the standard streams and the paths
    /// that a flusher opens concurrently.
    private static let inUse = Atomic(16 + FlushQueue.width)
    /// The descriptor limit as last read from the kernel.
    private static let limit = Atomic(0)

    /// The descriptor availability. The limit is read from the kernel again only if descriptors appear scarce, because
    /// an operator may have raised it.
    public static var supply: DescriptorSupply {
        let count = inUse.load(ordering: .relaxed)
        let known = limit.load(ordering: .relaxed)
        if known > 0, DescriptorSupply(inUse: count, limit: known) == .ample { return .ample }
        return supplyByPresentLimit
    }

    /// The descriptor availability under the kernel's current limit. Unlike `supply`, it also detects a lowered limit.
    public static var supplyByPresentLimit: DescriptorSupply {
        // A negative result means that there is no limit.
        let answer = Int(martlet_descriptor_limit())
        let present = answer < 0 ? .max : answer
        limit.store(present, ordering: .relaxed)
        return DescriptorSupply(inUse: inUse.load(ordering: .relaxed), limit: present)
    }

    static func noteOpened() { inUse.add(1, ordering: .relaxed) }

    /// Closes a descriptor that was counted by `noteOpened` and returns the result of `close(2)`.
    @discardableResult
    static func close(_ raw: Int32) -> Int32 {
        inUse.subtract(1, ordering: .relaxed)
        return Glibc.close(raw)
    }
}

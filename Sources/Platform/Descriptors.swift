internal import CPlatform
internal import Glibc
public import Ports
internal import Synchronization

/// Counts the files and sockets that this process has open. From any thread.
public enum Descriptors {
    /// Begins with room for those that nobody counts, as the standard streams, and for the paths that a flusher opens
    /// side by side.
    private static let inUse = Atomic(16 + FlushQueue.width)
    /// As it was last read.
    private static let limit = Atomic(0)

    /// Asks the kernel only if they seem scarce: an operator may have raised the limit.
    public static var supply: DescriptorSupply {
        let count = inUse.load(ordering: .relaxed)
        let known = limit.load(ordering: .relaxed)
        if known > 0, DescriptorSupply(inUse: count, limit: known) == .ample { return .ample }
        return supplyByPresentLimit
    }

    /// Asks the kernel, and so learns of a limit that was lowered too.
    public static var supplyByPresentLimit: DescriptorSupply {
        // Negative where there is none.
        let answer = Int(martlet_descriptor_limit())
        let present = answer < 0 ? .max : answer
        limit.store(present, ordering: .relaxed)
        return DescriptorSupply(inUse: inUse.load(ordering: .relaxed), limit: present)
    }

    static func noteOpened() { inUse.add(1, ordering: .relaxed) }

    /// Closes one that was noted; answers as the kernel does.
    @discardableResult
    static func close(_ raw: Int32) -> Int32 {
        inUse.subtract(1, ordering: .relaxed)
        return Glibc.close(raw)
    }
}

internal import CPlatform
public import Ports
internal import Synchronization

/// A source of random numbers from the kernel, fetched in batches of 64.
public final class LinuxEntropy: RandomSource {
    private static let batch = 64
    private let buffered = Mutex<[UInt64]>([])

    public init() {}

    public func next() -> UInt64 {
        buffered.withLock { buffered in
            if let number = buffered.popLast() { return number }
            buffered = LinuxEntropy.fetch()
            guard let number = buffered.popLast() else {
                preconditionFailure("the random batch is empty")
            }
            return number
        }
    }

    /// Requests 256 bytes per call, the most that the kernel returns without a short read or an interruption.
    private static func fetch() -> [UInt64] {
        var numbers: [UInt64] = []
        numbers.reserveCapacity(batch)
        while numbers.count < batch {
            var part = InlineArray<32, UInt64>(repeating: 0)
            var bytes = part.mutableSpan
            // SAFETY: the kernel writes only within the borrowed buffer.
            let got = unsafe bytes.withUnsafeMutableBytes { buffer in
                guard let base = buffer.baseAddress else { return Int64(0) }
                return unsafe martlet_random(base, buffer.count)
            }
            precondition(got == 256, "getrandom returned too few bytes")
            for index in part.indices { numbers.append(part[index]) }
        }
        return numbers
    }
}

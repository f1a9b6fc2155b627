internal import Bytes
public import Ports

/// An estimate of the memory that the responses in one connection's send queue hold.
///
/// The estimate differs from the number of unsent bytes. Records that are sent from files hold no memory, a small
/// response holds a whole buffer, and a partly sent response holds all of its memory.
public struct SendQueueMemoryEstimate: Sendable {
    /// The memory of a response in addition to its bytes: unused buffer capacity and object headers.
    static let responseOverhead = 512
    /// The memory overhead in bytes of each chunk of a response in the send queue.
    static let chunkOverhead = 128

    /// Groups of consecutive responses, oldest first, with the stream position at which each group ends.
    private var older: [(end: Int, memory: Int)] = []
    /// The memory in bytes of the newest responses, which do not belong to a group in `older` yet.
    private var newestMemory = 0
    /// The total number of bytes that have been added to the send queue.
    public private(set) var queuedBytes = 0
    /// The estimated memory in bytes that the responses in the send queue hold.
    public private(set) var memory = 0

    public init() {}

    /// Returns the estimated memory in bytes that the chunks of one response hold.
    public static func memory(of pieces: [OutgoingChunk]) -> Int {
        var total = responseOverhead + pieces.count * chunkOverhead
        var index = 0
        while index < pieces.count {
            if case .bytes(let bytes) = pieces[index] { total += bytes.count }
            index += 1
        }
        return total
    }

    /// Records responses that take `bytes` on the wire and hold `memory`.
    public mutating func add(bytes: Int, memory added: Int) {
        queuedBytes += bytes
        memory += added
        newestMemory += added
        guard newestMemory >= ResponseBudget.smallMax else { return }
        older.append((queuedBytes, newestMemory))
        newestMemory = 0
    }

    /// Removes the responses that have been sent from the estimate. `unsent` bytes remain in the send queue.
    public mutating func update(unsent: Int) {
        if unsent == 0 {
            if memory != newestMemory { older = [] }
            memory = 0
            newestMemory = 0
        } else if memory != newestMemory {
            let sent = older.prefix { $0.end <= queuedBytes - unsent }
            memory -= sent.reduce(0) { $0 + $1.memory }
            older.removeFirst(sent.count)
        }
    }
}

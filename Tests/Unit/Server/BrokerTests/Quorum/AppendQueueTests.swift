import Bytes
import LogDirectories
import LogStorage
import Model
import Ports
import TestSupport
import Testing

@testable import KRaftServer

@Suite("AppendQueue")
struct AppendQueueTests {
    private let queue = AppendQueue()

    init() { queue.reset(term: Term(1), nextOffset: Offset(10)) }

    private func add(at offset: Int64, bytes: Int = 1, term: Int32 = 1) -> AppendQueue.Rejection? {
        do throws(AppendQueue.Rejection) {
            let batch = SharedBytes([UInt8](repeating: 0, count: bytes))
            try queue.add([batch], at: Offset(offset)..<Offset(offset + 1), in: Term(term))
            return nil
        } catch {
            return error
        }
    }

    @Test func `control records follow the queued batches and take the next offsets`() throws {
        #expect(add(at: 10) == nil)
        try queue.drain { batches, nextOffset in
            #expect(batches.count == 1 && nextOffset == Offset(11))
            return Offset(13)
        }
        #expect(add(at: 11) == .offsetTaken)
        #expect(add(at: 13) == nil)
    }

    @Test func `the end of the term empties the queue and rejects further appends`() {
        #expect(add(at: 10) == nil)
        queue.reset(term: Term(2), nextOffset: Offset(11))
        #expect(queue.isEmpty && add(at: 11) == .notLeader)
    }

    @Test func `a queue at its size limit rejects appends until it is drained`() throws {
        #expect(add(at: 10, bytes: AppendQueue.bytesMax) == nil)
        #expect(add(at: 11) == .full)
        try queue.drain { _, nextOffset in nextOffset }
        #expect(add(at: 11) == nil)
    }

    @Test func `a failed write keeps the batches and rejects appends until a write succeeds`()
        throws
    {
        #expect(add(at: 10) == nil)
        #expect(throws: LogError.self) {
            try queue.drain { (_, _) throws(LogError) in
                throw .file(FileError(.noSpace, operation: "write", path: "log", reason: "full"))
            }
        }
        #expect(!queue.isEmpty && add(at: 11) == .full)
        try queue.drain { _, nextOffset in nextOffset }
        #expect(add(at: 11) == nil)
    }
}

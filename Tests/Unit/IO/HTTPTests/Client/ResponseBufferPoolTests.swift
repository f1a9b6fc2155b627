import Bytes
import Testing

@testable import HTTPClient

@Suite("The pool of response buffers")
struct ResponseBufferPoolTests {
    private let pool = ResponseBufferPool()
    private let size = 8 << 20

    private func address(of buffer: ByteStorage) -> Int {
        // SAFETY: the address is only compared.
        unsafe Int(bitPattern: buffer.unsafeMutableBytes.baseAddress)
    }

    @Test func `a buffer is reused only after its last slice has been released`() {
        var slices = [SharedBytes(pool.buffer(forBytes: size), 0..<1)]
        let second = pool.buffer(forBytes: size)
        #expect(pool.count == 2)
        slices.removeAll()
        let third = pool.buffer(forBytes: size - 1)
        #expect(pool.count == 2)
        #expect(address(of: third) != address(of: second))
    }

    @Test func `a free buffer that is too small is not reused`() {
        _ = pool.buffer(forBytes: size)
        #expect(pool.buffer(forBytes: size + 1).capacity > size)
    }

    @Test func `the pool limits both its buffers in use and its free buffers`() {
        var buffers = (0...ResponseBufferPool.buffersMax).map { _ in pool.buffer(forBytes: size) }
        #expect(pool.count == ResponseBufferPool.buffersMax)
        buffers.removeAll()
        #expect(pool.buffer(forBytes: 100).capacity == 100)
        #expect(pool.count == ResponseBufferPool.freeBuffersMax)
    }
}

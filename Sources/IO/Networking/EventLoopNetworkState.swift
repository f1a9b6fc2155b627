internal import Bytes
internal import Glibc
internal import Platform

/// The state shared by all connections on one event loop: the shared read buffer, the `iovec` list, and the connections
/// to flush at the end of the iteration. Because it is shared, an idle connection needs no I/O buffers.
@safe
final class EventLoopNetworkState: @unchecked Sendable {
    // SAFETY: everything but `loop` is used on that loop only. `parts` is valid from `init` to
    // `deinit`.

    /// The maximum number of buffers in one vectored write. It must not exceed IOV_MAX.
    static let partsMax = 1024

    let loop: EpollLoop
    let parts: UnsafeMutablePointer<iovec>
    var arena = SharedReadBuffer()
    var pages = SplicePipe()
    /// The frames decoded by the current read.
    var frames: [SharedBytes] = []

    /// A scratch buffer for coalescing small writes into one TLS record.
    private(set) lazy var recordScratch = ByteStorage(capacity: TLSStream.recordMax)

    /// The maximum number of TLS handshake steps per loop iteration. A step may compute a signature, which takes up to
    /// a few milliseconds.
    private static let handshakesPerIterationMax = 4
    private var handshakeQueue: [TCPConnection] = []

    private var dirty: [TCPConnection] = []
    private var flushing: [TCPConnection] = []

    init(_ loop: EpollLoop) {
        self.loop = loop
        unsafe parts = .allocate(capacity: Self.partsMax)
    }

    deinit { unsafe parts.deallocate() }

    /// Flushes `connection` at the end of this loop iteration. A connection calls this at most once per iteration.
    func flushAtEndOfIteration(_ connection: TCPConnection) {
        if dirty.isEmpty { loop.atEndOfIteration { self.flushAll() } }
        dirty.append(connection)
    }

    /// Queues the next TLS handshake step of `connection`. Earlier handshakes and the loop's other pending work run
    /// first.
    func scheduleHandshakeStep(_ connection: TCPConnection) {
        guard !connection.isQueuedForHandshake else { return }
        connection.isQueuedForHandshake = true
        if handshakeQueue.isEmpty { loop.post { self.runHandshakeSteps() } }
        handshakeQueue.append(connection)
    }

    private func runHandshakeSteps() {
        let some = handshakeQueue.prefix(Self.handshakesPerIterationMax)
        handshakeQueue.removeFirst(some.count)
        // Post the next batch of handshake steps before running this one, so that connections queued meanwhile find it
        // already scheduled.
        if !handshakeQueue.isEmpty { loop.post { self.runHandshakeSteps() } }
        for connection in some {
            connection.isQueuedForHandshake = false
            connection.continueHandshake()
        }
    }

    private func flushAll() {
        swap(&dirty, &flushing)
        for connection in flushing { connection.flushQueuedWrites() }
        flushing.removeAll(keepingCapacity: true)
    }
}

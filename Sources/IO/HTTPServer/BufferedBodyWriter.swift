internal import Bytes
internal import HTTP
private import Synchronization

/// The bounded buffer between the producer of a streamed body, on any thread, and its connection.
final class BufferedBodyWriter: HTTPBodyWriter {
    enum Output {
        /// The next bytes. They are empty if the connection must wait for the producer.
        case bytes([UInt8])
        case finished
        case failed
    }

    private struct State {
        var unsent: ArraySlice<UInt8> = []
        /// How the stream ends after the unsent bytes, or nil while it is open.
        var end: Output?
    }

    private let state = Mutex(State())
    private let bytesMax: Int
    private let wakeConnection: @Sendable () -> Void

    init(bytesMax: Int, wakeConnection: @escaping @Sendable () -> Void) {
        (self.bytesMax, self.wakeConnection) = (bytesMax, wakeConnection)
    }

    func write(_ bytes: SharedBytes) -> Bool {
        let (isAccepted, wasEmpty) = state.withLock { state in
            let wasEmpty = state.unsent.isEmpty
            guard state.end == nil else { return (false, false) }
            guard bytes.count <= bytesMax - state.unsent.count else {
                state = State(end: .failed)
                return (false, true)
            }
            state.unsent += bytes.array
            return (true, wasEmpty)
        }
        if wasEmpty { wakeConnection() }
        return isAccepted
    }

    func finish() {
        state.withLock { $0.end = $0.end ?? .finished }
        wakeConnection()
    }

    /// Discards the unsent bytes and makes later writes fail.
    func fail() { state.withLock { $0 = State(end: .failed) } }

    func take(atMost limit: Int) -> Output {
        state.withLock { state in
            if state.unsent.isEmpty, let end = state.end { return end }
            let bytes = Array(state.unsent.prefix(limit))
            state.unsent.removeFirst(bytes.count)
            return .bytes(bytes)
        }
    }
}

internal import Bytes
internal import ClientRuntime
internal import Model
internal import Records
internal import Synchronization

/// The queue that carries records and operations from the application's tasks to the producer's event loop, in order.
///
/// Adding a record costs one lock acquisition, one copy and no allocation. The event loop takes all entries at once.
/// While records keep arriving, the loop drains the inbox on a timer, so that tasks need no system call to wake it.
final class RecordInbox: Sendable {
    typealias DeliveryHandler = @Sendable (Result<ClientModel.RecordMetadata, ClientError>) -> Void

    /// The rarely used parts of a record.
    final class Extras: Sendable {
        let headers: [Records.RecordHeader]
        let onDelivery: DeliveryHandler?

        init(headers: [Records.RecordHeader], onDelivery: DeliveryHandler?) {
            self.headers = headers
            self.onDelivery = onDelivery
        }
    }

    /// A record without its key and value, which are in the batch's `bytes`.
    struct Record: Sendable {
        let topic: Identifier
        let partition: Int32?
        let timestamp: Timestamp?
        let extras: Extras?
        var key: Range<Int>?
        var value: Range<Int>?
    }

    enum Entry: Sendable {
        case record(Record)
        case operation(@Sendable (LoopProducer) -> Void)
    }

    struct Batch: Sendable {
        var entries: [Entry] = []
        var bytes = SharedBytes.empty
    }

    enum Admission {
        /// The entry was added. If `mustWake` is true, the caller must make the loop drain the inbox.
        case added(mustWake: Bool)
        /// The inbox is full. The result resolves when the loop has emptied it.
        case full(OperationResult<Void>)
        case closed
        /// An earlier record without a delivery handler has failed.
        case failed(ClientError)
    }

    /// The time at which the event loop next drains the inbox.
    private enum Schedule {
        case never, onTimer, immediately
    }

    private struct State: ~Copyable {
        var entries: [Entry] = []
        var bytes = ByteWriter()
        var size = 0
        var schedule = Schedule.never
        var waiters: [OperationResult<Void>] = []
        var failure: ClientError?
        var isClosed = false

        mutating func copy(_ source: [UInt8]?) -> Range<Int>? {
            guard let source else { return nil }
            bytes.bytes(source)
            return bytes.count - source.count..<bytes.count
        }

        mutating func add(_ entry: consuming Entry, isUrgent: Bool) -> Admission {
            entries.append(entry)
            let mustWake = schedule == .never || (schedule == .onTimer && isUrgent)
            if mustWake { schedule = .immediately }
            return .added(mustWake: mustWake)
        }
    }

    /// The size in bytes at which the inbox accepts no more records.
    static let sizeMax = 512 << 10

    private let state = Mutex(State())

    /// Adds a record unless the inbox is full. The loop is woken at once if `isUrgent` is true.
    func add(_ record: Record, key: [UInt8]?, value: [UInt8]?, isUrgent: Bool) -> Admission {
        var size = MemoryLayout<Entry>.stride + (key?.count ?? 0) + (value?.count ?? 0)
        for header in record.extras?.headers ?? [] {
            size += header.key.count + (header.value?.count ?? 0)
        }
        return state.withLock { state in
            guard !state.isClosed else { return .closed }
            if let failure = state.failure.take() { return .failed(failure) }
            guard state.size < Self.sizeMax else {
                let waiter = OperationResult<Void>()
                state.waiters.append(waiter)
                return .full(waiter)
            }
            var record = record
            record.key = state.copy(key)
            record.value = state.copy(value)
            state.size += size
            return state.add(.record(record), isUrgent: isUrgent || state.size >= Self.sizeMax / 2)
        }
    }

    /// Adds an operation, even if the inbox is full. The number of operations is bounded because each caller waits.
    func add(operation: @escaping @Sendable (LoopProducer) -> Void) -> Admission {
        state.withLock { $0.isClosed ? .closed : $0.add(.operation(operation), isUrgent: true) }
    }

    /// Removes and returns all entries. If the result is not empty, the caller must call this method again soon.
    func take() -> Batch {
        let (batch, waiters) = state.withLock { state -> (Batch, [OperationResult<Void>]) in
            state.schedule = state.entries.isEmpty ? .never : .onTimer
            guard !state.entries.isEmpty else { return (Batch(), []) }
            // The next batch is likely to have a similar size.
            var bytes = ByteWriter(capacity: min(state.bytes.count * 5 / 4, Self.sizeMax))
            swap(&bytes, &state.bytes)
            let taken = (Batch(entries: state.entries, bytes: bytes.finish()), state.waiters)
            (state.entries, state.waiters, state.size) = ([], [], 0)
            state.entries.reserveCapacity(taken.0.entries.count * 5 / 4)
            return taken
        }
        for waiter in waiters { waiter.resolve(()) }
        return batch
    }

    /// Keeps the first failure of a record that has no delivery handler, until an operation throws it.
    func recordFailure(_ error: ClientError) {
        state.withLock { if $0.failure == nil { $0.failure = error } }
    }

    func takeFailure() -> ClientError? { state.withLock { $0.failure.take() } }

    /// Rejects all further entries.
    func close() { state.withLock { $0.isClosed = true } }
}

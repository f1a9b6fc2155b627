import Bytes
import Model
import Ports
import Synchronization
import Testing
import Wire
import WireMessages

@testable import KafkaAPIs
@testable import LogManager
@testable import RequestDispatch
@testable import RequestPipeline
@testable import ServerCore

@Suite("Response memory")
struct ResponseLimitTests {
    /// A transport whose peer reads only when the test lowers `unsentByteCount`.
    private final class Transport: Connection {
        let loop: any EventLoop
        let peer = "10.0.0.7:4711"
        var unsentByteCount = 0
        private(set) var responseCount = 0
        private(set) var isClosed = false
        init(_ loop: any EventLoop) { self.loop = loop }
        func send(_ pieces: [OutgoingChunk]) {
            responseCount += 1
            unsentByteCount += pieces.reduce(0) { $0 + $1.count }
        }
        func setReading(_ isReading: Bool) {}
        func close(discarding: Bool) { isClosed = true }
    }

    private let loop = ManualLoop()
    private let budget: ResponseBudget
    private let server: RequestDispatcher
    private let small: SharedBytes
    private let large: SharedBytes

    init() throws {
        let node = try Node(on: loop)
        budget = node.responseBudget
        server = RequestDispatcher(
            listener: ListenerContext(name: "PLAINTEXT", kind: .broker),
            shard: Shard(index: 0, loop: loop, node: node, storage: BrokerStorage(directories: [])),
            table: .supported)
        var configs = DescribeConfigsRequest()
        configs.resources = Array(
            repeating: .init(resourceType: 4, resourceName: "1", configurationKeys: nil), count: 40)
        large = try encodeRequest(configs, version: 4, correlationID: 1, clientID: nil)
            .suffix(from: 4)
        small = try encodeRequest(ApiVersionsRequest(), version: 0, correlationID: 1, clientID: nil)
            .suffix(from: 4)
    }

    private func connect(sending frames: [SharedBytes]) -> (Transport, ClientConnection) {
        let transport = Transport(loop)
        let connection = ClientConnection(server: server, connection: transport)
        connection.received(frames, on: transport)
        return (transport, connection)
    }

    @Test func `a response counts against the memory budget until the client has read all of it`() {
        let (transport, connection) = connect(sending: [large])
        let size = transport.unsentByteCount
        #expect(size > ResponseBudget.smallMax)
        transport.unsentByteCount = 1
        connection.updateFlowControl()
        #expect(budget.used > size)
        transport.unsentByteCount = 0
        connection.drained(transport)
        #expect(budget.used == 0)
    }

    @Test func `a full response memory budget delays a large response but not a small one`() {
        var filler: ResponseReservation? = budget.charge(budget.limit)
        let (waiting, waiter) = connect(sending: [large])
        let (served, other) = connect(sending: [small])
        #expect((waiting.responseCount, served.responseCount, budget.waitingCount) == (0, 1, 1))
        _ = filler.take()
        #expect((waiting.responseCount, budget.waitingCount) == (1, 0))
        #expect(waiter.inFlightBytes == 0)
        withExtendedLifetime(other) {}
    }

    @Test func `a request that waits too long for memory closes its connection`() {
        let filler = budget.charge(budget.limit)
        let (transport, connection) = connect(sending: [large])
        loop.advance(ResponseMemoryState.waitMax - .seconds(1))
        #expect(!transport.isClosed)
        loop.advance(.seconds(1))
        #expect(transport.isClosed)
        withExtendedLifetime((filler, connection)) {}
    }

    @Test func `a stalled client is disconnected only when another response waits for memory`() {
        let (stalled, holder) = connect(sending: [large])
        let filler = budget.charge(budget.limit - 1)
        loop.advance(.minutes(1))
        #expect(!stalled.isClosed)
        let (waiting, waiter) = connect(sending: [large])
        #expect(waiting.responseCount == 0)
        loop.advance(ResponseMemoryState.checkInterval)
        #expect(stalled.isClosed)
        #expect(waiting.responseCount == 1)
        withExtendedLifetime((filler, holder, waiter)) {}
    }

    @Test
    func
        `a client that is reading its response stays connected while another one waits for memory`()
    {
        let (reading, holder) = connect(sending: [large])
        let filler = budget.charge(budget.limit)
        let (_, waiter) = connect(sending: [large])
        let step = reading.unsentByteCount / 20
        for _ in 0..<19 {
            reading.unsentByteCount -= step
            loop.advance(ResponseMemoryState.checkInterval)
        }
        #expect(!reading.isClosed)
        withExtendedLifetime((filler, holder, waiter)) {}
    }

    @Test func `responses that cannot be delayed are admitted up to the hard memory limit`() {
        let filler = budget.charge(budget.hardLimit - 100)
        #expect(budget.reserve(100, canWait: true) == nil)
        #expect(budget.reserve(101, canWait: false) == nil)
        #expect(budget.reserve(100, canWait: false) != nil)
        withExtendedLifetime(filler) {}
    }

    @Test func `responses that wait for memory are limited in number and resume smallest first`() {
        var filler: ResponseReservation? = budget.charge(budget.limit)
        let order = Mutex<[Int]>([])
        let quarter = ResponseBudget.waitingBytesMax / 4
        let queued = [30, 10, 40, 20, 5].map { size in
            budget.wait(for: size, requestBytes: quarter) { reservation in
                order.withLock { $0.append(reservation.size) }
            }
        }
        #expect(queued == [true, true, true, true, false])
        _ = filler.take()
        let resumed = order.withLock { $0 }
        #expect(resumed == [10, 20, 30, 40])
    }

    @Test(arguments: [1, 1_000, 100_000])
    func `a response is rejected if it exceeds the size limit by a single byte`(
        fieldSize: Int
    ) throws {
        var member = DescribeGroupsResponse.DescribedGroupMember()
        member.memberMetadata = SharedBytes([UInt8](repeating: 7, count: fieldSize))
        let response = DescribeGroupsResponse(
            groups: Array(repeating: .init(members: [member]), count: 200))
        let size = try encodeResponse(response, version: 5, correlationID: 1).count
        func encode(sizeMax: Int) throws -> BoundedEncodingResult {
            try encodeOrMeasureResponse(
                response, version: 5, correlationID: 1, retainedMax: 1_024, sizeMax: sizeMax)
        }
        guard case .measured(size) = try encode(sizeMax: size),
            case .tooLarge = try encode(sizeMax: size - 1)
        else {
            Issue.record("the measured size differs from \(size)")
            return
        }
    }
}

@Suite("Request entries")
struct RequestEntriesTests {
    private func entries<Request: RequestMessage>(in request: Request) throws -> Int {
        var writer = ByteWriter()
        try request.encode(to: &writer, version: 1)
        let decoded: (request: Request, entries: Int) = try RequestEntryLimits.decode(
            writer.finish(), version: 1)
        return decoded.entries
    }

    private func election(nameLength: Int, entries: Int) -> ElectLeadersRequest {
        ElectLeadersRequest(topicPartitions: [
            .init(
                topic: .init(String(repeating: "t", count: nameLength)),
                partitions: Array(repeating: 0, count: entries - 1))
        ])
    }

    @Test func `a request may have the maximum number of entries with the longest topic name`()
        throws
    {
        let limit = RequestEntryLimits.defaultMax
        #expect(try entries(in: election(nameLength: 249, entries: limit)) == limit)
        #expect(throws: DecodeError.tooManyElements) {
            try entries(in: election(nameLength: 1, entries: limit + 1))
        }
    }

    @Test func `a request with a long sequence of Unicode combining marks is rejected`() {
        var request = ListTransactionsRequest()
        request.stateFilters = [String(repeating: "\u{301}", count: 8_000)]
        #expect(throws: DecodeError.self) { try entries(in: request) }
    }

    @Test func `a very long topic name lowers the number of entries that a request may have`()
        throws
    {
        let limit = RequestEntryLimits.flattenedBytesMax / 32_000
        #expect(try entries(in: election(nameLength: 32_000, entries: limit)) == limit)
        #expect(throws: DecodeError.tooManyElements) {
            try entries(in: election(nameLength: 32_000, entries: limit + 1))
        }
    }
}

@Suite("Time-sliced job scheduling on the event loop")
struct TurnSchedulerTests {
    /// A fake event loop whose clock advances only when a job sets the time.
    private final class SteppedLoop: EventLoop, @unchecked Sendable {
        // SAFETY: a test uses it on one thread.
        private(set) var now = Instant.zero
        var clock = Instant.zero
        let wallTime = Timestamp.none
        let isCurrent = true
        private var posted: [@Sendable () -> Void] = []

        func post(_ work: @escaping @Sendable () -> Void) { posted.append(work) }
        func atEndOfIteration(_ work: @escaping () -> Void) { work() }
        func scheduleTimer(at deadline: Instant, _ work: @escaping () -> Void) -> TimerID {
            TimerID(rawValue: 0)
        }
        func cancelTimer(_ timer: TimerID) {}

        func turn() {
            now = clock
            let due = posted
            posted = []
            for work in due { work() }
        }
    }

    private let loop = SteppedLoop()

    @Test func `jobs that exceed the time slice run in order in later event loop iterations`() {
        let scheduler = TimeSliceScheduler(on: loop)
        var done: [Int] = []
        for number in 0..<5 {
            scheduler.runInOrder {
                done.append(number)
                loop.clock = loop.clock + TimeSliceScheduler.sliceMax / 2
            }
        }
        #expect(done == [0, 1])
        loop.turn()
        #expect(done == [0, 1, 2, 3])
        loop.turn()
        #expect(done == [0, 1, 2, 3, 4])
    }

    @Test func `each event loop iteration runs the cheap jobs first and then one expensive job`() {
        let scheduler = TimeSliceScheduler(on: loop)
        var done: [String] = []
        for name in ["expensive 1", "expensive 2", "cheap 1", "cheap 2"] {
            scheduler.enqueue(isExpensive: name.hasPrefix("expensive")) {
                done.append(name)
                loop.clock = loop.clock + TimeSliceScheduler.sliceMax
            }
        }
        loop.turn()
        #expect(done == ["cheap 1", "expensive 1"])
        #expect(!scheduler.isSliceOver)
        loop.turn()
        #expect(done == ["cheap 1", "expensive 1", "cheap 2", "expensive 2"])
    }
}

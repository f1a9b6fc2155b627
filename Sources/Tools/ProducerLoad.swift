internal import Bytes
internal import Client
internal import Model
internal import Platform
internal import Ports

/// One run of the producer performance test. It runs on the client's event loop and passes records directly to the
/// `ClientDriver`, so that the measurement excludes the handoff to that loop.
final class ProducerLoad {
    private let load: PerfLoad
    private let driver: ClientDriver
    private let loop: any Loop
    private let output: ToolOutput
    private var keys: PerfKeys
    private let transactions: PerfTransactions?
    /// The producer ID and epoch of the open transaction. `transactionBegan` is nil until its first record.
    private var producer: PerfTransactions.Identity?
    private var transactionBegan: Instant?
    /// True once the transaction has reached its duration. It is committed when all its records are acknowledged.
    private var isEnding = false
    private var given: Int64 = 0
    private var settled: Int64 = 0
    private var failed: Int64 = 0
    private var bytes: Int64 = 0
    private var all = LatencyHistogram()
    private var steady = LatencyHistogram()
    private var steadyBytes: Int64 = 0
    private var steadyStart = Instant.zero
    private var window = Window()
    private var start = Instant.zero
    private var lastFailure: ClientError?
    private var isFilling = false
    private var completion: ((Int64) -> Void)?

    private struct Window {
        var start = Instant.zero
        var count: Int64 = 0
        var bytes: Int64 = 0
        var latency = 0.0
        var longest = 0.0
    }

    /// The maximum number of records to send before yielding to the event loop's network I/O.
    private static let recordsPerTurn = 2_000

    init(
        _ load: PerfLoad, _ client: ClientConfiguration, _ settings: ProducerConfiguration,
        _ transactions: PerfTransactions?, _ runtime: ClientRuntime, _ output: ToolOutput
    ) {
        self.load = load
        self.transactions = transactions
        keys = load.keys
        self.output = output
        loop = runtime.loop
        driver = ClientDriver(client, producer: settings, runtime: runtime)
    }

    /// Starts sending all records. `completion` receives the number of failed records. The object retains itself until
    /// then.
    func start(_ completion: @escaping (Int64) -> Void) {
        self.completion = completion
        start = SystemClock.monotonic()
        window.start = start
        driver.onDelivery = { [self] in delivered($0) }
        driver.onRoom = { [self] in fillLater() }
        if let transactions { begin(as: transactions.first) }
        fillLater()
        report()
    }

    // MARK: Sending

    private func fillLater() {
        guard !isFilling else { return }
        isFilling = true
        loop.atEndOfTurn { [self] in fill() }
    }

    private func fill() {
        isFilling = false
        guard !isEnding else { return }
        let now = SystemClock.monotonic()
        if let transactions, let began = transactionBegan, now - began >= transactions.length {
            isEnding = true
            return settled < given ? driver.flush() : commit(now)
        }
        let token = UInt64(bitPattern: now.nanoseconds)
        for _ in 0..<Self.recordsPerTurn {
            guard given < load.total else { return allGiven(now) }
            guard given < allowed(at: now) else { return waitForRate(now) }
            if transactionBegan == nil { transactionBegan = now }
            do {
                let outcome = try driver.send(record(), token: token)
                guard outcome == .taken else { return }
            } catch {
                refused(1, error.description, error)
            }
            given += 1
        }
        // Yield to the event loop, so that it can perform network I/O between rounds.
        let next = LoopBound(self, on: loop)
        loop.post { next.take().fillLater() }
    }

    /// Flushes after the last record was sent. If every record has already completed or failed, no delivery callback
    /// will follow, so the run commits immediately.
    private func allGiven(_ now: Instant) {
        guard settled < load.total else { return commit(now) }
        driver.flush()
    }

    // MARK: Transactions

    private func begin(as producer: PerfTransactions.Identity) {
        self.producer = producer
        driver.beginTransaction(as: producer.id, epoch: producer.epoch)
    }

    /// Commits the open transaction, then starts the next one or finishes the run. All sent records must have been
    /// acknowledged or have failed.
    private func commit(_ now: Instant) {
        guard let transactions, let producer, transactionBegan != nil else { return finish(now) }
        transactionBegan = nil
        isEnding = true
        let bound = LoopBound(self, on: loop)
        transactions.commit(producer) { result in bound.post { $0.committed(result) } }
    }

    private func committed(_ result: Result<PerfTransactions.Identity, ClientError>) {
        isEnding = false
        switch result {
        case .success(let next): begin(as: next)
        case .failure(let error):
            // The transaction's records are not committed, and the producer cannot continue.
            output.error("The transaction was not committed: \(error.description)")
            failed = max(failed, 1)
            return finish(SystemClock.monotonic())
        }
        if settled >= load.total { finish(SystemClock.monotonic()) } else { fillLater() }
    }

    private func record() -> ProducerRecord {
        let value =
            load.isMonotonic
            ? SharedBytes(utf8: String(given))
            : load.payloads[Int(given % Int64(load.payloads.count))]
        return ProducerRecord(topic: load.topic, key: keys.key(of: given), value: value)
    }

    /// Returns the total number of records that the `--throughput` limit allows up to `now`.
    private func allowed(at now: Instant) -> Int64 {
        guard load.rate > 0 else { return .max }
        let elapsed = Double((now - start).inNanoseconds) / 1e9
        return Int64(elapsed * Double(load.rate)) + 1
    }

    private func waitForRate(_ now: Instant) {
        let pause = max(1_000_000_000 / load.rate, 1_000_000)
        loop.arm(at: loop.now + .nanoseconds(pause)) { [self] in fillLater() }
    }

    // MARK: Statistics

    private func delivered(_ delivery: Delivery) {
        let now = SystemClock.monotonic()
        switch delivery.outcome {
        case .failed(let error):
            refused(
                Int64(delivery.tokens.count), "\(delivery.partition): \(error.description)", error)
        case .written:
            for token in delivery.tokens { written(sentAt: token, now) }
            settled += Int64(delivery.tokens.count)
        }
        if settled >= load.total || isEnding && settled == given { commit(now) }
    }

    /// Counts failed records. Consecutive identical errors are printed only once.
    private func refused(_ count: Int64, _ reason: String, _ error: ClientError) {
        if lastFailure != error { output.error(reason) }
        lastFailure = error
        failed += count
        settled += count
    }

    private func written(sentAt token: UInt64, _ now: Instant) {
        let sent = Instant(nanoseconds: Int64(bitPattern: token))
        let latency = Double((now - sent).inNanoseconds) / 1e6
        let number = Int64(all.count)
        let size = Int64(
            load.isMonotonic
                ? String(number).utf8.count
                : load.payloads[Int(number % Int64(load.payloads.count))].count)
        all.add(latency)
        bytes += size
        window.count += 1
        window.bytes += size
        window.latency += latency
        window.longest = max(window.longest, latency)
        guard load.warmup > 0, all.count > load.warmup else { return }
        if steady.count == 0 { steadyStart = sent }
        steady.add(latency)
        steadyBytes += size
    }

    // MARK: Output

    private func report() {
        loop.arm(at: loop.now + load.interval) { [self] in
            guard completion != nil else { return }
            printWindow()
            report()
        }
    }

    private func printWindow() {
        let now = SystemClock.monotonic()
        let seconds = max(Double((now - window.start).inNanoseconds) / 1e9, 1e-9)
        let count = Double(window.count)
        output.line(
            "\(window.count) records sent, \(Format.fixed(count / seconds, 1)) records/sec "
                + "(\(Format.fixed(Double(window.bytes) / seconds / 1_048_576, 2)) MB/sec), "
                + "\(Format.fixed(count == 0 ? 0 : window.latency / count, 1)) ms avg latency, "
                + "\(Format.fixed(window.longest, 1)) ms max latency.")
        output.flush()
        window = Window()
        window.start = now
    }

    private func finish(_ now: Instant) {
        guard let completion else { return }
        self.completion = nil
        output.line(Self.total(all, bytes, now - start, "records sent"))
        if load.warmup > 0, steady.count > 0 {
            output.line(
                Self.total(steady, steadyBytes, now - steadyStart, "steady state records sent"))
        }
        driver.onDelivery = { _ in }
        driver.onRoom = {}
        driver.close()
        completion(failed)
    }

    static func total(
        _ latency: LatencyHistogram, _ bytes: Int64, _ elapsed: Duration, _ what: String
    ) -> String {
        let seconds = max(Double(elapsed.inNanoseconds) / 1e9, 1e-9)
        let rate = Format.fixed(Double(latency.count) / seconds, 6)
        let megabytes = Format.fixed(Double(bytes) / seconds / 1_048_576, 2)
        return "\(latency.count) \(what), \(rate) records/sec (\(megabytes) MB/sec), "
            + "\(Format.fixed(latency.average, 2)) ms avg latency, "
            + "\(Format.fixed(latency.longest, 2)) ms max latency, "
            + "\(latency.percentile(0.5)) ms 50th, \(latency.percentile(0.95)) ms 95th, "
            + "\(latency.percentile(0.99)) ms 99th, \(latency.percentile(0.999)) ms 99.9th."
    }
}

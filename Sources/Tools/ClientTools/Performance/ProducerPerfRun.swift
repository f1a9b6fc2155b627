internal import Bytes
internal import ClientRuntime
internal import Model
internal import Platform
internal import Ports
internal import ToolKit

/// One run of the producer performance test. It runs on the client's event loop and passes records directly to the
/// `LoopProducer`, so that the measurement excludes the handoff to that loop.
final class ProducerPerfRun {
    private let load: ProducerPerfWorkload
    private let producer: LoopProducer
    private let loop: any EventLoop
    private let output: ToolOutput
    private var keys: PerfKeyGenerator
    /// How long the producer adds records to a transaction before it commits, or nil without transactions.
    private let transactionDuration: Duration?
    private var transactionBegan: Instant?
    /// True while the producer initializes or commits, and therefore accepts no records.
    private var isEnding = false
    private var sentCount: Int64 = 0
    private var completedCount: Int64 = 0
    private var failed: Int64 = 0
    private var bytes: Int64 = 0
    private var all = LatencyHistogram()
    private var steady = LatencyHistogram()
    private var steadyBytes: Int64 = 0
    private var steadyStart = Instant.zero
    private var window = IntervalStats()
    private var start = Instant.zero
    private var lastFailure: ClientError?
    private var isSendScheduled = false
    private var completion: ((Int64) -> Void)?

    private struct IntervalStats {
        var start = Instant.zero
        var count: Int64 = 0
        var bytes: Int64 = 0
        var latency = 0.0
        var longest = 0.0
    }

    /// The maximum number of records to send before yielding to the event loop's network I/O.
    private static let maxRecordsPerIteration = 2_000

    init(
        _ load: ProducerPerfWorkload, _ client: ClientConfiguration,
        _ settings: ProducerConfiguration,
        _ transactionDuration: Duration?, _ runtime: ClientRuntime, _ output: ToolOutput
    ) {
        self.load = load
        self.transactionDuration = transactionDuration
        keys = load.keys
        self.output = output
        loop = runtime.loop
        producer = LoopProducer(client, producer: settings, runtime: runtime)
    }

    /// Starts sending all records. `completion` receives the number of failed records. This object keeps itself alive
    /// until it calls `completion`.
    func start(_ completion: @escaping (Int64) -> Void) {
        self.completion = completion
        start = SystemClock.monotonic()
        window.start = start
        producer.onDelivery = { [self] in delivered($0) }
        producer.onBufferAvailable = { [self] in scheduleSend() }
        if transactionDuration != nil {
            isEnding = true
            producer.perform(.initialize) { [self] in continueAfterTransactionOperation($0) }
        }
        scheduleSend()
        report()
    }

    // MARK: Sending

    private func scheduleSend() {
        guard !isSendScheduled else { return }
        isSendScheduled = true
        loop.atEndOfIteration { [self] in sendRecords() }
    }

    private func sendRecords() {
        isSendScheduled = false
        guard !isEnding else { return }
        let now = SystemClock.monotonic()
        if let transactionDuration, let began = transactionBegan, now - began >= transactionDuration
        {
            return commit(now)
        }
        let token = UInt64(bitPattern: now.nanoseconds)
        for _ in 0..<Self.maxRecordsPerIteration {
            guard sentCount < load.total else { return flushAfterLastRecord(now) }
            guard sentCount < allowedRecordCount(at: now) else { return waitForRate(now) }
            if transactionBegan == nil { transactionBegan = now }
            do {
                guard try producer.tryAppend(record(), token: token) else { return }
            } catch {
                recordFailure(1, error.description, error)
            }
            sentCount += 1
        }
        // Yield to the event loop, so that it can perform network I/O between rounds.
        let next = LoopBound(self, on: loop)
        loop.post { next.take().scheduleSend() }
    }

    /// Flushes the producer after the last record was sent. If all records have already completed, this method commits
    /// immediately, because no further delivery callback will run.
    private func flushAfterLastRecord(_ now: Instant) {
        guard completedCount < load.total else { return commit(now) }
        producer.flush()
    }

    // MARK: Transactions

    /// Begins the next transaction after the producer was initialized or has committed, or finishes the run.
    private func continueAfterTransactionOperation(_ error: ClientError?) {
        do throws(ClientError) {
            if let error { throw error }
            guard completedCount < load.total else { return finish(SystemClock.monotonic()) }
            try producer.beginTransaction()
        } catch {
            output.error("The transaction was not committed: \(error.description)")
            failed = max(failed, 1)
            return finish(SystemClock.monotonic())
        }
        isEnding = false
        scheduleSend()
    }

    /// Commits the open transaction, or finishes a run without transactions.
    private func commit(_ now: Instant) {
        guard transactionDuration != nil else { return finish(now) }
        guard !isEnding else { return }
        transactionBegan = nil
        isEnding = true
        producer.perform(.commit) { [self] in continueAfterTransactionOperation($0) }
    }

    private func record() -> ProducerRecord {
        let value =
            load.isMonotonic
            ? SharedBytes(utf8: String(sentCount))
            : load.payloads[Int(sentCount % Int64(load.payloads.count))]
        return ProducerRecord(topic: load.topic, key: keys.key(of: sentCount), value: value)
    }

    /// Returns the total number of records that the `--throughput` limit allows up to `now`.
    private func allowedRecordCount(at now: Instant) -> Int64 {
        guard load.rate > 0 else { return .max }
        let elapsed = Double((now - start).inNanoseconds) / 1e9
        return Int64(elapsed * Double(load.rate)) + 1
    }

    private func waitForRate(_ now: Instant) {
        let pause = max(1_000_000_000 / load.rate, 1_000_000)
        loop.scheduleTimer(at: loop.now + .nanoseconds(pause)) { [self] in scheduleSend() }
    }

    // MARK: Statistics

    private func delivered(_ delivery: DeliveryReport) {
        let now = SystemClock.monotonic()
        switch delivery.outcome {
        case .failed(let error):
            recordFailure(
                Int64(delivery.tokens.count), "\(delivery.partition): \(error.description)", error)
        case .written:
            for token in delivery.tokens { recordSuccess(sentAt: token, now) }
            completedCount += Int64(delivery.tokens.count)
        }
        if completedCount >= load.total { commit(now) }
    }

    /// Counts failed records. Consecutive identical errors are printed only once.
    private func recordFailure(_ count: Int64, _ reason: String, _ error: ClientError) {
        if lastFailure != error { output.error(reason) }
        lastFailure = error
        failed += count
        completedCount += count
    }

    private func recordSuccess(sentAt token: UInt64, _ now: Instant) {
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
        loop.scheduleTimer(at: loop.now + load.interval) { [self] in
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
            "\(window.count) records sent, \(TextFormatting.fixed(count / seconds, 1)) records/sec "
                + "(\(TextFormatting.fixed(Double(window.bytes) / seconds / 1_048_576, 2)) MB/sec), "
                + "\(TextFormatting.fixed(count == 0 ? 0 : window.latency / count, 1)) ms avg latency, "
                + "\(TextFormatting.fixed(window.longest, 1)) ms max latency.")
        output.flush()
        window = IntervalStats()
        window.start = now
    }

    private func finish(_ now: Instant) {
        guard let completion else { return }
        self.completion = nil
        output.line(Self.summaryLine(all, bytes, now - start, "records sent"))
        if load.warmup > 0, steady.count > 0 {
            output.line(
                Self.summaryLine(
                    steady, steadyBytes, now - steadyStart, "steady state records sent"))
        }
        producer.onDelivery = { _ in }
        producer.onBufferAvailable = {}
        producer.close()
        completion(failed)
    }

    static func summaryLine(
        _ latency: LatencyHistogram, _ bytes: Int64, _ elapsed: Duration, _ what: String
    ) -> String {
        let seconds = max(Double(elapsed.inNanoseconds) / 1e9, 1e-9)
        let rate = TextFormatting.fixed(Double(latency.count) / seconds, 6)
        let megabytes = TextFormatting.fixed(Double(bytes) / seconds / 1_048_576, 2)
        return "\(latency.count) \(what), \(rate) records/sec (\(megabytes) MB/sec), "
            + "\(TextFormatting.fixed(latency.average, 2)) ms avg latency, "
            + "\(TextFormatting.fixed(latency.longest, 2)) ms max latency, "
            + "\(latency.percentile(0.5)) ms 50th, \(latency.percentile(0.95)) ms 95th, "
            + "\(latency.percentile(0.99)) ms 99th, \(latency.percentile(0.999)) ms 99.9th."
    }
}

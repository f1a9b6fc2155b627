internal import BackupCore
internal import BackupRuntime
internal import ClientRuntime
internal import MirrorCore
internal import Model
internal import Ports
internal import WireMessages

/// The component that reads the source cluster's high watermarks and transaction states and collects them in
/// `PipelinedReadings`. It sends the requests at fixed intervals without waiting for the responses, and measures the
/// round-trip time to each source broker.
final class PipelinedHighWatermarkReader {
    private let partitions: [TopicPartition]
    private let topology: ClusterTopology
    private let coordinator: MirrorCoordinator
    private var readings = PipelinedReadings()
    private var failure: BackupError?
    private var completion: ((PipelinedReadings, BackupError?) -> Void)?

    init(
        of partitions: [TopicPartition], in topology: ClusterTopology,
        for coordinator: MirrorCoordinator
    ) {
        (self.partitions, self.topology, self.coordinator) = (partitions, topology, coordinator)
    }

    private var loop: any EventLoop { coordinator.loop }

    /// Sends the requests for the source cluster's high watermarks and transaction states, and passes the collected
    /// responses to `then`. If the high watermark of a partition could not be read, `then` also receives the first such
    /// error.
    func run(then: @escaping (PipelinedReadings, BackupError?) -> Void) {
        completion = then
        send(readingAt: 0)
    }

    private func send(readingAt index: Int) {
        let (source, sent) = (coordinator.source, loop.now)
        if index.isMultiple(of: 2) {
            coordinator.logRanges.highWatermarks(of: partitions, in: topology, session: index / 2) {
                [self] in
                failure = failure ?? $0.failure
                record(.highWatermarks($0.values), sent: sent)
            }
        } else {
            measureRoundTrips()
            source.producersWithoutPendingMarkers(in: topology) { [self] in
                record(.producersWithoutPendingMarkers($0), sent: sent)
            }
        }
        guard index + 1 < PipelinedReadings.readingCount else { return }
        loop.scheduleTimer(at: sent + PipelinedReadings.spacing) { [self] in
            send(readingAt: index + 1)
        }
    }

    /// Measures the round-trip time to each source broker with an empty Metadata request, which needs almost no
    /// processing time.
    private func measureRoundTrips() {
        let sent = loop.now
        for broker in topology.brokers {
            coordinator.source.send(MetadataRequest(topics: []), to: .node(broker), versions: 4...9)
            {
                [self] result in
                guard result.error == nil else { return }
                readArrivalTime { [self] in coordinator.roundTrips.record($0 - sent) }
            }
        }
    }

    private func record(_ reading: PipelinedReadings.Reading, sent: Instant) {
        readArrivalTime { [self] received in
            readings.record(reading, sent: sent, received: received)
            if readings.isComplete { completion.take()?(readings, failure) }
        }
    }

    /// Calls `then` with a time that is at or after the arrival of the current response.
    ///
    /// The event loop updates `loop.now` only at the start of each iteration, and the response may have arrived later
    /// in the current iteration. This method therefore sets a timer, and reads `loop.now` in the next iteration.
    private func readArrivalTime(then: @escaping (Instant) -> Void) {
        loop.scheduleTimer(at: loop.now + .nanoseconds(1)) { [self] in then(loop.now) }
    }
}

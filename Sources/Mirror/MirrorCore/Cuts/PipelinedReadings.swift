package import Model

/// Collects the responses to pipelined requests to the source cluster, and determines the order in which the source has
/// executed these requests (decision 0503).
///
/// A *reading* queries either all high watermarks of the source, or the producers for which no transaction marker is
/// being written. To find failover offsets that split no transaction, the mirror needs readings that the source has
/// executed one after the other. Waiting for each response would put two round trips between two readings of the high
/// watermarks. That interval is too long if a producer commits often with transaction version 1. The mirror therefore
/// starts a reading every `spacing`, without waiting. It keeps only the readings whose send and receive times prove
/// their order.
///
/// The proof assumes a minimum network delay for a request and a response together. That minimum is the shortest
/// recently measured round trip to any source broker, minus `margin`.
package struct PipelinedReadings {
    package enum Reading {
        case highWatermarks([TopicPartition: Offset])
        case producersWithoutPendingMarkers(Set<ProducerID>)
    }

    /// The most recent round-trip times to the source cluster's brokers.
    package struct RoundTrips {
        private static let samplesMax = 100

        private var samples: [Duration] = []

        package init() {}

        package var shortest: Duration { samples.min() ?? .zero }

        package mutating func record(_ roundTrip: Duration) {
            samples = samples.suffix(Self.samplesMax - 1) + [roundTrip]
        }
    }

    private struct Step {
        let reading: Reading
        let sent: Instant
        /// The time at which the last response to the requests for `reading` arrived from the source brokers.
        let received: Instant
    }

    /// The number of pipelined queries (readings) that the mirror sends to the source cluster in one attempt to find
    /// failover offsets. The queries alternate between two kinds: one kind reads the high watermarks, and the other
    /// kind reads the producers' transaction states. The first query and the last query both read the high watermarks.
    package static let readingCount = 9
    package static let spacing = Duration.milliseconds(25)
    /// The minimum round-trip time to the source cluster at which pipelining the requests is useful. With a shorter
    /// round trip, sequential requests already read the high watermarks at sufficiently short intervals.
    package static let roundTripMin = Duration.milliseconds(30)
    private static let margin = Duration.milliseconds(10)

    private var steps: [Step] = []

    package init() {}

    package var isComplete: Bool { steps.count == Self.readingCount }

    package mutating func record(_ reading: Reading, sent: Instant, received: Instant) {
        steps.append(Step(reading: reading, sent: sent, received: received))
    }

    /// Returns true if `orderedReadings` may have to assume a minimum network delay to determine the order in which the
    /// source cluster has executed the requests. That assumption is needed only if a request was sent before the
    /// response to the previous request had arrived.
    package func assumesLinkDelay(shortestRoundTrip: Duration) -> Bool {
        let sorted = steps.sorted { $0.sent < $1.sent }
        return shortestRoundTrip > Self.margin
            && zip(sorted, sorted.dropFirst()).contains { $0.received > $1.sent }
    }

    /// Returns the high watermarks that the source cluster has reported, with one element for each request, oldest
    /// first. A request is omitted unless the source is certain to have executed it after the previous element's
    /// request.
    ///
    /// Each element also lists the producers that had no transaction marker in flight at some moment between those two
    /// requests.
    package func orderedReadings(shortestRoundTrip: Duration)
        -> [(
            highWatermarks: [TopicPartition: Offset],
            producersWithoutPendingMarkers: Set<ProducerID>
        )]
    {
        let travelTime = max(shortestRoundTrip - Self.margin, .zero)
        func precedes(_ first: Step, _ second: Step) -> Bool {
            first.sent < second.sent && first.received - second.sent <= travelTime
        }
        var result:
            [(
                highWatermarks: [TopicPartition: Offset],
                producersWithoutPendingMarkers: Set<ProducerID>
            )] = []
        var previous: Step?
        for step in steps.sorted(by: { $0.sent < $1.sent }) {
            guard case .highWatermarks(let ends) = step.reading,
                previous.map({ precedes($0, step) }) ?? true
            else { continue }
            var producersWithoutPendingMarkers: Set<ProducerID> = []
            for listing in steps {
                guard case .producersWithoutPendingMarkers(let producers) = listing.reading,
                    let previous,
                    precedes(previous, listing), precedes(listing, step)
                else { continue }
                producersWithoutPendingMarkers.formUnion(producers)
            }
            result.append((ends, producersWithoutPendingMarkers))
            previous = step
        }
        return result
    }
}

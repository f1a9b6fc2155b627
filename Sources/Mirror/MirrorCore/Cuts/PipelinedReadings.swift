package import Model

/// The responses to pipelined requests for the source cluster's high watermarks and transaction states, and the rule
/// that determines their order of execution (decision 0503).
///
/// A *reading* lists either all high watermarks of the source, or the producers for which no transaction marker is
/// being written. A failover cut needs readings that the source has executed one after the other. If the coordinator
/// waits for each response, two readings of the high watermarks are two round trips apart, which is too coarse for a
/// producer that commits often with transaction version 1. The coordinator therefore starts a reading every `spacing`.
/// It then keeps only the readings whose order is proven by the times of their requests and responses.
///
/// A request needs some time to reach a broker, and a response needs some time to return. The rule assumes that the
/// sum of both times is never more than `margin` below the shortest round trip that was recently measured to any
/// broker.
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
        /// The time at which the last of the source brokers has responded to this step's requests.
        let received: Instant
    }

    /// The number of pipelined queries (readings) of the source cluster in one attempt to find failover offsets. The
    /// readings alternate between the high watermarks and the producers' transaction states. Both the first and the
    /// last reading fetch the high watermarks.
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

    /// Returns true if the order that `orderedReadings` returns may rely on the assumed minimum network delay. The
    /// order needs no assumption if each response has arrived before the next request was sent.
    package func assumesLinkDelay(shortestRoundTrip: Duration) -> Bool {
        let sorted = steps.sorted { $0.sent < $1.sent }
        return shortestRoundTrip > Self.margin
            && zip(sorted, sorted.dropFirst()).contains { $0.received > $1.sent }
    }

    /// Returns the high watermarks from those requests that the source cluster has provably executed one after the
    /// other, in that order. Each element also lists the producers that had no transaction marker in flight at some
    /// time between the previous element's request and this element's request.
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

package import Model

/// Collects the responses to pipelined requests to the source cluster, and determines the order in which the source has
/// executed these requests (decision 0503).
///
/// A *reading* is one query of the source cluster. There are two kinds:
///
/// - A query for all high watermarks.
/// - A query for the producers that have no pending transaction markers.
///
/// To find failover offsets that split no transaction, the mirror needs readings that the source has executed one after
/// the other. The mirror could wait for each response, but two readings of the high watermarks would then be two round
/// trips apart. That is too long if a producer commits often with transaction version 1.
///
/// The mirror therefore starts a reading every `spacing`, without waiting for the previous response. It keeps a reading
/// only if the send and receive times prove the order of execution. This proof assumes a minimum round-trip time: the
/// shortest recently measured round trip to any source broker, minus `margin`.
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
        /// The time at which the last of the source brokers responded to this query.
        let received: Instant
    }

    /// The number of pipelined queries that the mirror sends to the source cluster in one attempt to find a consistent
    /// failover point. The queries alternately read the high watermarks and the producers' transaction states. The
    /// first query and the last query both read the high watermarks.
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

    /// Returns true if the result of `orderedReadings` may rely on an assumed minimum network delay.
    ///
    /// Two requests overlap if the second request was sent before the first response arrived. Only for such requests
    /// does `orderedReadings` need the assumption, to determine which request the source cluster executed first.
    package func assumesLinkDelay(shortestRoundTrip: Duration) -> Bool {
        let sorted = steps.sorted { $0.sent < $1.sent }
        return shortestRoundTrip > Self.margin
            && zip(sorted, sorted.dropFirst()).contains { $0.received > $1.sent }
    }

    /// Returns the high watermarks that the source cluster has reported, in the order in which the source cluster
    /// executed the requests. Each element is the result of one request. A request is omitted if its place in that
    /// order is uncertain.
    ///
    /// Each element also lists the producers that had no transaction marker in flight at some moment since the
    /// preceding element was read.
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

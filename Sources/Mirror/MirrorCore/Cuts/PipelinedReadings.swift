package import Model

/// Sorts a mirror's pipelined queries into the order in which the source cluster executed them (decision 0503). A query
/// asks either for all high watermarks, or for the producers that have no pending transaction markers. Its response is
/// called a *reading*.
///
/// The mirror uses the readings to find offsets at which a failover would split no transaction. With version 1 of
/// Kafka's transaction protocol, this works only if the mirror reads the high watermarks more often than a producer
/// commits. To read that often, the mirror sends queries at intervals of `spacing`, without waiting for the responses.
///
/// The source cluster can execute overlapping queries out of order. This type infers the order from the send and
/// receive times, and drops each reading whose place in the order is uncertain. The inference assumes that no round
/// trip is more than `margin` faster than the fastest recent round trip.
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

    /// Returns true if the mirror may have to rely on an assumed network delay to tell in which order the source
    /// cluster executed the high watermark requests.
    ///
    /// If each request was sent after the previous response had arrived, the order is certain. If requests have
    /// overlapped, the method `orderedReadings` infers their order from the send and receive times. It assumes that no
    /// round trip is much faster than `shortestRoundTrip`.
    package func assumesLinkDelay(shortestRoundTrip: Duration) -> Bool {
        let sorted = steps.sorted { $0.sent < $1.sent }
        return shortestRoundTrip > Self.margin
            && zip(sorted, sorted.dropFirst()).contains { $0.received > $1.sent }
    }

    /// Returns the responses to the high watermark requests, in the order in which the source cluster executed the
    /// requests. A response is omitted if its place in that order is uncertain.
    ///
    /// Between two high watermark requests, the mirror asks the transaction coordinators which producers have no
    /// pending commit or abort marker. The result pairs these producers with the response to the second of the two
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

package import Model

/// Determines the order in which the source cluster executed a mirror's pipelined queries (decision 0503). A query
/// reads either the high watermarks or the producers' transaction states.
///
/// With version 1 of Kafka's transaction protocol, the search for a cut must read the high watermarks more often than a
/// producer commits. The mirror therefore sends queries at a fixed interval (`spacing`), without waiting for the
/// responses.
///
/// The source cluster can execute these queries out of order, so this type infers the order from the send and receive
/// times. It assumes that every round trip takes at least the shortest recent round-trip time minus `margin`. A
/// response is dropped if its place in the order remains uncertain.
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

    /// The number of pipelined queries that the mirror sends to the source cluster in each attempt. The queries
    /// alternate between reading the high watermarks and reading the producers' transaction states. The first query and
    /// the last query both read the high watermarks.
    package static let readingCount = 9
    package static let spacing = Duration.milliseconds(25)
    /// The minimum round-trip time to the source cluster at which the mirror benefits from pipelining its readings.
    /// With a shorter round trip, the mirror reads the high watermarks often enough even if it waits for each response
    /// before it sends the next query.
    package static let roundTripMin = Duration.milliseconds(30)
    private static let margin = Duration.milliseconds(10)

    private var steps: [Step] = []

    package init() {}

    package var isComplete: Bool { steps.count == Self.readingCount }

    package mutating func record(_ reading: Reading, sent: Instant, received: Instant) {
        steps.append(Step(reading: reading, sent: sent, received: received))
    }

    /// Returns true if the result of `orderedReadings` may depend on an assumption about the network latency.
    ///
    /// `orderedReadings` determines the order in which the source cluster executed the readings. That order is certain
    /// if each request was sent after the previous response had arrived. If requests overlapped, `orderedReadings`
    /// infers the order from their send and receive times, and assumes that no round trip is much faster than
    /// `shortestRoundTrip`.
    package func assumesLinkDelay(shortestRoundTrip: Duration) -> Bool {
        let sorted = steps.sorted { $0.sent < $1.sent }
        return shortestRoundTrip > Self.margin
            && zip(sorted, sorted.dropFirst()).contains { $0.received > $1.sent }
    }

    /// Returns the readings in the order in which the source cluster executed them. A reading is omitted if its place
    /// in that order is uncertain.
    ///
    /// Between two readings, the mirror queries the transaction coordinators for the producers that have no pending
    /// commit or abort marker. This method returns the result of that query together with the second of the two
    /// readings.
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

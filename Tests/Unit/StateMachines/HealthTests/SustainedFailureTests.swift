import Model
import Testing

@testable import Health

private func time(_ seconds: Int) -> Instant { .zero + .seconds(seconds) }

private func connectionFailure(
    _ event: String, _ cause: String, host: Int = 1, software: String? = nil
) -> Failure? {
    var fields = ["listener": "L", "peer": "10.0.0.\(host):4000", "cause": cause]
    fields["software"] = software
    return FailureEvents.failure(of: event, isError: false) { fields }
}

@Suite("The detection of sustained failures")
struct SustainedFailureTests {
    private static let (unknownCause, wrongPassword) = (
        "a new cause", "Invalid username or password"
    )

    /// Returns "", "warning" or "error" for a listener with one failed connection per second for 20 s.
    private func severity(
        _ cause: String, hosts: Int = 1, successesPerSecond: Int = 0, isServing: Bool = false
    ) throws -> String {
        var tracker = SustainedFailureTracker()
        for second in 0...20 {
            let failure = connectionFailure("authenticationFailed", cause, host: second % hosts)
            tracker.record(try #require(failure), at: time(second))
            tracker.recordConnections(successesPerSecond, to: "L", at: time(second))
            if isServing { tracker.recordService(by: "L", at: time(second)) }
        }
        return tracker.sustainedFailures(at: time(20)).first.map {
            $0.isOutage ? "error" : "warning"
        }
            ?? ""
    }

    @Test func `failed connections of an unknown cause count from a quarter of the attempts`()
        throws
    {
        #expect(
            try severity(Self.unknownCause, successesPerSecond: 2, isServing: true) == "warning")
        #expect(try severity(Self.unknownCause, successesPerSecond: 4) == "")
    }

    @Test func `failed connections are an error only if several hosts fail and no client works`()
        throws
    {
        #expect(try severity(Self.unknownCause, hosts: 3) == "error")
        #expect(try severity(Self.unknownCause, hosts: 2) == "warning")
        #expect(try severity(Self.unknownCause, hosts: 3, isServing: true) == "warning")
        #expect(try severity(Self.unknownCause, hosts: 3, successesPerSecond: 1) == "warning")
    }

    @Test func `a wrong password is exempt while other clients work, and is never an error`() throws
    {
        #expect(try severity(Self.wrongPassword, isServing: true) == "")
        #expect(try severity(Self.wrongPassword, successesPerSecond: 1) == "")
        #expect(try severity(Self.wrongPassword) == "warning")
        #expect(try severity(Self.wrongPassword, hosts: 3, isServing: true) == "warning")
        #expect(try severity(Self.wrongPassword, hosts: 3) == "warning")
    }

    @Test func `a limit of the node counts at any share, and is an error if no client works`()
        throws
    {
        let cause = "The connection exceeds max.connections."
        #expect(try severity(cause, successesPerSecond: 100) == "warning")
        #expect(try severity(cause) == "error")
        #expect(try severity("The connection exceeds max.connections.per.ip.") == "warning")
    }

    @Test
    func
        `a failed handshake is the client's mistake if others have succeeded, unless a date explains it`()
    {
        func origin(_ cause: String, haveOthersSucceeded: Bool) -> Failure.Origin? {
            var fields = ["listener": "L", "cause": cause]
            if haveOthersSucceeded { fields["otherClients"] = "succeeded" }
            return FailureEvents.failure(of: "tlsHandshakeFailed", isError: false) { fields }?
                .origin
        }
        #expect(origin("tlsv1 alert unknown ca", haveOthersSucceeded: true) == .client)
        #expect(origin("tlsv1 alert unknown ca", haveOthersSucceeded: false) == .unknown)
        #expect(origin("certificate has expired", haveOthersSucceeded: true) == .unknown)
        #expect(origin("unexpected eof", haveOthersSucceeded: true) == nil)
    }

    @Test
    func `a stalled request is a warning at once, although other requests of its API succeed`()
        throws
    {
        var tracker = SustainedFailureTracker()
        let failure = FailureEvents.failure(of: "requestStalled", isError: false) {
            ["request": "JoinGroup", "cause": "a wait"]
        }
        tracker.record(try #require(failure), at: time(0))
        #expect(tracker.sustainedFailures(at: time(0)).map(\.isOutage) == [false])
        tracker.recordRequests(1_000, of: "JoinGroup", at: time(1))
        #expect(tracker.sustainedFailures(at: time(1)).map(\.name) == ["JoinGroup"])
        #expect(tracker.sustainedFailures(at: time(16)).isEmpty)
    }

    @Test func `the failures of two failovers are not sustained, although no request succeeds`() {
        var tracker = SustainedFailureTracker()
        let failure = Failure(.api, "BrokerHeartbeat", origin: .unknown, cause: "NOT_CONTROLLER")
        for second in [0, 0, 1, 2, 12, 12, 13, 14] { tracker.record(failure, at: time(second)) }
        #expect(tracker.sustainedFailures(at: time(14)).isEmpty)
        tracker.record(failure, at: time(16))
        #expect(tracker.sustainedFailures(at: time(16)).map(\.name) == ["BrokerHeartbeat"])
    }

    @Test func `a peer that is not a Kafka client causes no failure`() {
        let tooLarge = "The request is larger than socket.request.max.bytes."
        #expect(connectionFailure("invalidFrame", "The client sent an HTTP request.") == nil)
        #expect(connectionFailure("invalidFrame", tooLarge) == nil)
        #expect(connectionFailure("invalidFrame", tooLarge, software: "java 4")?.origin == .unknown)
    }

    @Test func `failed requests that the loop counts a second later do not count as successes`() {
        var tracker = SustainedFailureTracker()
        let failure = Failure(.api, "Produce", origin: .client, cause: "INVALID_RECORD")
        for second in 0...10 {
            #expect(tracker.sustainedFailures(at: time(second)).isEmpty)
            tracker.record(failure, at: time(second))
            tracker.recordRequests(1, of: "Produce", at: time(second + 1))
        }
        #expect(tracker.sustainedFailures(at: time(26) - .seconds(1)).map(\.name) == ["Produce"])
        #expect(tracker.sustainedFailures(at: time(26)).isEmpty)
        tracker.recordRequests(10, of: "Produce", at: time(12))
        #expect(tracker.sustainedFailures(at: time(12)).isEmpty)
    }

    @Test func `rejected writes count only while the log end offset stands still`() {
        for (appendsPerSecond, count) in [(0, 1), (1, 0)] {
            var tracker = SustainedFailureTracker()
            for second in 0...20 {
                var failure = Failure(
                    .partition, "t-0", origin: .client, cause: "MESSAGE_TOO_LARGE")
                failure.logEnd = Offset(Int64(second * appendsPerSecond))
                tracker.record(failure, at: time(second))
            }
            #expect(tracker.sustainedFailures(at: time(20)).count == count)
        }
    }

    @Test func `an unlisted error counts at once, and an unlisted warning only if it recurs`()
        throws
    {
        var tracker = SustainedFailureTracker()
        func log(_ event: String, isError: Bool, at second: Int) {
            let failure = FailureEvents.failure(of: event, isError: isError) { ["cause": "a\nb"] }
            if let failure { tracker.record(failure, at: time(second)) }
        }
        log("newError", isError: true, at: 0)
        log("diskFull", isError: true, at: 0)
        for second in [0, 5, 10] {
            #expect(tracker.sustainedFailures(at: time(second)).map(\.cause) == ["a b"])
            log("newTaskFailed", isError: false, at: second)
            log("newWarning", isError: false, at: second)
        }
        let names = [30, 40, 41].map { tracker.sustainedFailures(at: time($0)).map(\.name) }
        #expect(names == [["newError", "newTaskFailed"], ["newTaskFailed"], []])
    }

    @Test func `a failure of the dynamic configs lasts until the configs change`() throws {
        var tracker = SustainedFailureTracker()
        let failure = FailureEvents.failure(of: "listenerFailed", isError: true) { [:] }
        tracker.record(try #require(failure), at: time(0))
        #expect(tracker.sustainedFailures(at: time(100_000)).count == 1)
        tracker.configsChanged()
        #expect(tracker.sustainedFailures(at: time(100_000)).isEmpty)
    }

    @Test func `failures of broker configs and of topic configs end independently`() throws {
        var tracker = SustainedFailureTracker()
        for event in ["dynamicConfigsInvalid", "storedConfigsInvalid"] {
            let failure = FailureEvents.failure(of: event, isError: true) { [:] }
            tracker.record(try #require(failure), at: time(0))
        }
        var other = tracker
        tracker.configsChanged()
        other.resourceConfigsChanged()
        #expect(tracker.sustainedFailures(at: time(1)).map(\.name) == ["storedConfigsInvalid"])
        #expect(other.sustainedFailures(at: time(1)).map(\.name) == ["dynamicConfigsInvalid"])
    }

    @Test func `the number of streaks is limited, and new streaks replace ended streaks`() {
        var tracker = SustainedFailureTracker()
        let limit = SustainedFailureTracker.streaksMax
        for number in 0...limit {
            tracker.record(Failure(.task, "\(number)", origin: .node, cause: ""), at: time(0))
        }
        #expect(tracker.sustainedFailures(at: time(0)).count == limit)
        tracker.record(Failure(.task, "new", origin: .node, cause: ""), at: time(31))
        #expect(tracker.sustainedFailures(at: time(31)).map(\.name) == ["new"])
    }

    @Test func `an error that clients do not retry counts as the mistake of the client`() {
        let codes: [ErrorCode] = [
            .messageTooLarge, .requestTimedOut, .unknownServerError, .rebalanceInProgress,
            .unknownTopicOrPartition,
        ]
        #expect(codes.map(\.failureOrigin) == [.client, .unknown, .unknown, nil, nil])
    }
}

@Suite("The effect of retention on the disk forecast")
struct LogGrowthTests {
    /// Returns the estimate for a disk with 36,000 free bytes that loses one byte per second.
    private func timeLeft(hours: Int64? = nil, bytes: Int64? = nil, logRate: Double = 1)
        -> Duration?
    {
        var growth = LogGrowth()
        let limits = LogGrowth.Limits(
            retention: (hours.map { .hours($0) }, bytes), segment: (.hours(168), 1_000))
        growth.addLog(size: 3_600, bytesPerSecond: logRate, limits: limits)
        return growth.applied(to: Capacity(total: 99_000, free: 36_000, timeLeft: .hours(10)))
            .timeLeft
    }

    @Test func `a disk has no estimate if retention stops the growth before the disk is full`() {
        #expect(timeLeft(hours: 10) == nil)
        #expect(timeLeft(hours: 168, bytes: 38_000) == nil)
    }

    @Test func `the estimate remains if the retention limits plus one segment exceed the disk`() {
        #expect(timeLeft() == .hours(10))
        #expect(timeLeft(hours: 11) == .hours(10))
        #expect(timeLeft(bytes: 39_000) == .hours(10))
    }

    @Test func `the estimate remains if other files cause most of the growth`() {
        #expect(timeLeft(hours: 1, logRate: 0.1) == .hours(10))
    }
}

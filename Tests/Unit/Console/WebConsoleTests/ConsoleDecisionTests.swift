import ClientRuntime
import Diagnostics
import Health
import Model
import Telemetry
import TestSupport
import Testing

@testable import WebConsole

@Suite("Web console: health, access and error decisions")
struct ConsoleDecisionTests {
    /// Each row has the leader and the ISR of a partition after a change, whether broker 1 is fenced, and the expected
    /// event. Before the change, broker 1 leads and the ISR is 1 and 2.
    private static let transitions: [(BrokerID, [BrokerID], Bool, String?)] = [
        (.none, [1], true, "error: Partition t-0 lost the leader. Broker 1 was fenced"),
        (
            2, [2], true,
            "warning: Partition t-0 elected a new leader in place of broker 1. Broker 1 was fenced"
        ),
        (
            3, [3], true,
            "warning: Partition t-0 elected a leader from outside the ISR. Broker 1 was fenced"
        ),
        (
            2, [1, 2], false,
            "info: Partition t-0 moved leadership to broker 2. The controller elected"
        ),
        (
            1, [1], false,
            "warning: Partition t-0 removed broker 2 from the ISR. The follower did not catch up"
        ),
        (
            1, [1, 2, 3], false,
            "info: Partition t-0 added broker 3 to the ISR. The follower caught up"
        ),
        (1, [2, 1], false, nil),
    ]

    @Test(arguments: transitions)
    func `the console timeline shows a partition change only if the user may see the topic`(
        leader: BrokerID, isr: [BrokerID], isFenced: Bool, expected: String?
    ) {
        var (change, log) = (ClusterChange(time: 0), ClusterChangeLog())
        change.inactiveBrokers[1] = isFenced ? .fenced : nil
        let before = ClusterChange.PartitionState(leader: 1, replicas: [1, 2, 3], isr: [1, 2])
        let after = ClusterChange.PartitionState(leader: leader, replicas: [1, 2, 3], isr: isr)
        change.setTransitions(["t", "hidden"].map { (TopicPartition($0, 0), before, after) })
        log.append(change)
        var timeline = Timeline(limit: 10) { $0 == "t" }
        timeline.add(log, showsBrokers: true, showsController: true)
        let texts = timeline.newestEvents.map { "\($0.severity): \($0.summary). \($0.cause)" }
        #expect(
            texts.map { String($0.prefix(expected?.count ?? 0)) } == (expected.map { [$0] } ?? []))
    }

    @Test func `health findings are ordered by severity from note to warning to error`() {
        let severities: [HealthFinding.Severity] = [.error, .note, .warning, .note]
        #expect(severities.sorted() == [.note, .note, .warning, .error])
    }

    /// Each row has the bound host, `console.allow.writes`, whether users log in, and whether they may write.
    private static let deployments: [(String, Bool?, Bool, Bool)] = [
        ("127.0.0.1", nil, false, true), ("", nil, false, false), ("", nil, true, true),
        ("", true, false, true),
        ("127.0.0.1", false, true, false),
    ]

    @Test(arguments: deployments)
    func `a console is read-only by default if other machines can use it without a login`(
        host: String, setting: Bool?, requiresLogin: Bool, isWritable: Bool
    ) {
        var settings = ConsoleSettings(boundHost: host) { .unavailable("") }
        settings.allowsWrites = setting
        #expect((settings.readOnlyReason(requiresLogin: requiresLogin) == nil) == isWritable)
    }

    @Test(arguments: [
        (ErrorCode.topicAuthorizationFailed, 403), (.groupIdNotFound, 404),
        (.unknownTopicOrPartition, 404),
        (.topicAlreadyExists, 409), (.invalidConfig, 400), (.notLeaderOrFollower, 503),
    ])
    func `a broker's error becomes the matching HTTP status and keeps the broker's message`(
        code: ErrorCode, status: Int
    ) {
        let error = APIError(ClientError.rejected(code, message: "The broker's reason."))
        #expect(error.code.status == status)
        #expect(error.message.contains("The broker's reason"))
    }
}

internal import ConnectAPI
internal import ConnectIceberg
internal import ConnectVerification
internal import IcebergCore
internal import Ports
internal import ToolKit

/// Opens a snapshot of the database, and makes the running copy tag its tables at exactly that snapshot's position.
struct CutRequester {
    private static let attemptsMax = 5
    private static let pollInterval = Duration.milliseconds(50)
    /// The limit on the wait until the capture task pauses.
    private static let responseLimit = Duration.seconds(20)
    /// The limit on the pause of the capture task while the snapshot is opened.
    private static let pauseLimit = Duration.seconds(60)
    /// The limit on the wait until the copy has applied all changes before the snapshot.
    private static let catchUpLimit = Duration.seconds(300)
    /// The wait for open transactions after which the command names their processes.
    private static let noticeDelay = Duration.seconds(2)
    /// The limit on the wait for the copies of stale tables.
    private static let copyLimit = Duration.seconds(60)
    /// The limit on the wait for a stopped table. The sink also stops a table briefly before its copy.
    private static let stopLimit = Duration.seconds(10)

    private let context: CopyContext
    private let output: ToolOutput
    private let channel: CutChannel

    init(_ context: CopyContext, output: ToolOutput) {
        (self.context, self.output, channel) = (context, output, CutChannel(context.plan.state))
    }

    /// Returns the tag that has the rows of the snapshot that `reader` holds afterwards. If the tag omits tables whose
    /// copies end soon, this method waits for these copies, and takes another snapshot.
    func cut(for reader: any ConsistentTableReader) throws -> PublishedCut {
        var cut = try requestCut(for: reader)
        let start = context.uptime
        for _ in 1..<Self.attemptsMax {
            let tables = Set(try reader.tables().map(\.name))
            func lagging(in cut: PublishedCut?) -> [PublishedCut.Omission] {
                (cut?.omitted ?? []).filter {
                    $0.state != .following && $0.source.map(tables.contains) != false
                }
            }
            var omitted = lagging(in: cut)
            guard !omitted.isEmpty else { break }
            while omitted.contains(where: {
                context.uptime - start < ($0.state == .stopped ? Self.stopLimit : Self.copyLimit)
            }), try context.plan.state.isInUse() {
                try context.sleep(for: Self.pollInterval)
                omitted = lagging(in: try context.publishedCut())
            }
            guard omitted.count < lagging(in: cut).count else { break }
            cut = try requestCut(for: reader)
        }
        return cut
    }

    private func requestCut(for reader: any ConsistentTableReader) throws -> PublishedCut {
        let lock = try wait(for: "another verification", atMost: Self.catchUpLimit, channel.lock)
        defer { lock.release() }
        try awaitOpenTransactions(of: reader)
        for _ in 0..<Self.attemptsMax {
            if let cut = try attempt(with: reader) { return cut }
        }
        throw ToolFailure.failed(
            "The running copy has passed the position of \(Self.attemptsMax) snapshots in a row.")
    }

    /// Waits for the transactions that are open now, so that the copy does not have to pause for them.
    private func awaitOpenTransactions(of reader: any ConsistentTableReader) throws {
        let open = try reader.blockingTransactions()
        var noticeTime: Duration? = context.uptime + Self.noticeDelay
        _ = try wait(for: "open transactions", atMost: Self.pauseLimit) { () -> Bool? in
            let processes = try reader.blockingTransactions().filter { open[$0.key] != nil }.values
            guard !processes.isEmpty else { return true }
            guard let time = noticeTime, context.uptime >= time else { return nil }
            noticeTime = nil
            output.error(
                "Waiting for the open transactions of these database processes: "
                    + processes.sorted().joined(separator: ", "))
            return nil
        }
    }

    /// Returns nil if the capture task has passed the snapshot's position.
    private func attempt(with reader: any ConsistentTableReader) throws -> PublishedCut? {
        let pause = try send(CutRequest(), for: Self.responseLimit + Self.pauseLimit)
        _ = try wait(for: "the running copy to pause", atMost: Self.responseLimit) {
            try channel.state(of: pause) == .held ? true : nil
        }
        let earlier = try context.publishedCut()?.number ?? 0
        let snapshot = try reader.beginSnapshot(needsPosition: true)
        let request = try send(
            CutRequest(position: snapshot.position, snapshot: snapshot.exportedName),
            for: Self.catchUpLimit)
        return try wait(for: "the running copy to catch up", atMost: Self.catchUpLimit) {
            () -> PublishedCut?? in
            let state = try channel.state(of: request)
            if state == .missed { return .some(nil) }
            guard state == .reached, let cut = try context.publishedCut(), cut.number > earlier,
                cut.sources.contains(where: { $0.isRequested && $0.position == snapshot.position })
            else { return .none }
            return cut
        }
    }

    private func send(_ request: CutRequest, for limit: Duration) throws -> CutChannel.Message {
        let message = CutChannel.Message(
            id: String(UInt64.random(in: 0...(.max))), request: request,
            expiry: context.currentTimeMillis + Int64(limit / .milliseconds(1)))
        try channel.send(message)
        return message
    }

    /// Calls `poll` until it returns a result.
    private func wait<Result>(
        for subject: String, atMost limit: Duration, _ poll: () throws -> Result?
    )
        throws -> Result
    {
        let deadline = context.uptime + limit
        while true {
            if let result = try poll() { return result }
            guard try context.plan.state.isInUse() else {
                throw ToolFailure.failed("The running copy has ended.")
            }
            guard context.uptime < deadline else {
                throw ToolFailure.failed(
                    "The verification has waited \(limit.components.seconds) seconds for \(subject)."
                )
            }
            try context.sleep(for: Self.pollInterval)
        }
    }
}

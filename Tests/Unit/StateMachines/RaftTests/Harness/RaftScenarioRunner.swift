import Model
import Raft

/// A scenario interpreter that runs the commands and returns the actual transcript. Messages are delivered in the order
/// in which they were sent, and time advances only on command.
struct RaftScenarioRunner {
    private var cluster = TestQuorum(voters: 1, seed: 1)

    static func run(_ text: String) -> String {
        var runner = RaftScenarioRunner()
        var lines: [String] = []
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            if line.hasPrefix("#") || line.isEmpty { lines.append(String(line)) }
            guard line.hasPrefix("> ") else { continue }
            lines.append(String(line))
            runner.cluster.transcript = []
            runner.perform(line.dropFirst(2).split(separator: " ").map(String.init))
            lines += runner.cluster.transcript.map { "  " + $0 }
        }
        return lines.joined(separator: "\n")
    }

    private mutating func perform(_ tokens: [String]) {
        let numbers = tokens.dropFirst().compactMap { Int($0) }
        let node = (numbers.first ?? 1) - 1
        let peer = numbers.count > 1 ? numbers[1] - 1 : 0
        switch tokens[0] {
        case "voters", "dynamic-voters":
            cluster = TestQuorum(
                voters: numbers[0], observers: numbers.count > 1 ? numbers[1] : 0,
                isDynamic: tokens[0] == "dynamic-voters", seed: 7)
        case "elected": elect(voters: numbers[0])
        case "dynamic":
            elect(
                voters: numbers[0], joiners: numbers[1],
                isAutoJoinEnabled: tokens.last == "auto-join")
        case "add": cluster.add(peer, at: node)
        case "add-early": cluster.add(peer, at: node, waitsForCommit: false)
        case "remove": cluster.remove(cluster.key(peer), at: node)
        case "remove-former":
            cluster.remove(
                ReplicaKey(cluster.nodes[peer].id, TestQuorum.directory(peer + 1)), at: node)
        case "wipe": cluster.wipe(node)
        case "corrupt": cluster.nodes[node].corrupt(from: numbers[1])
        case "supports": cluster.supported[node] = 0...Int16(numbers[1])
        case "upgrade": upgrade(node)
        case "non-voter-vote": cluster.requestVote(in: Term(Int32(numbers[1])), at: node)
        case "move": move(node)
        case "full": cluster.full.insert(node)
        case "free-space": cluster.full.remove(node)
        case "start": for number in numbers { cluster.start(number - 1) }
        case "settle": settle()
        case "deliver": deliver(from: node, to: peer)
        case "lose": cluster.network.removeAll { $0.from == node && $0.to == peer }
        case "cut":
            cluster.droppedLinks.insert([node, peer])
            cluster.droppedLinks.insert([peer, node])
        case "heal": cluster.droppedLinks = []
        case "sync": while !cluster.nodes[node].syncs.isEmpty { cluster.finishSync(node) }
        case "append": cluster.append(Int64(numbers[1]), at: node)
        case "crash": cluster.crash(node)
        case "disconnect": cluster.loseConnection(of: node, to: peer)
        case "resign": cluster.apply(node) { $0.resign(now: $1, &$2) }
        case "shutdown": cluster.apply(node) { $0.shutDown(now: $1, &$2) }
        case "snapshot": cluster.snapshot(node)
        case "pass": pass(.milliseconds(numbers[0]))
        case "timer": timer(of: node, after: .milliseconds(numbers[1]))
        case "state": describeAll()
        case "confirm": cluster.apply(node) { $0.requestConfirmation(now: $1, &$2) }
        case "confirmed":
            let age = cluster.nodes[node].raft?.confirmedAt.map {
                cluster.now - min($0, cluster.now)
            }
            let text = age.map { "was confirmed \($0.inMilliseconds) ms ago" } ?? "is not confirmed"
            cluster.transcript.append("\(node + 1) \(text)")
        case "voters-known":
            for node in cluster.nodes {
                let known = node.raft.map { "\($0.voters.voters.map(\.key.id.rawValue))" } ?? "-"
                cluster.transcript.append("\(node.id.rawValue) knows voters \(known)")
            }
        default: cluster.transcript.append("no such command")
        }
    }

    /// Starts a quorum in which node 1 leads term 1, trying seeds until the election has that outcome.
    private mutating func elect(voters: Int, joiners: Int? = nil, isAutoJoinEnabled: Bool = false) {
        for seed in 1...200 as ClosedRange<UInt64> {
            cluster = TestQuorum(
                voters: voters, observers: joiners ?? 0, joiners: joiners ?? 0,
                isDynamic: joiners != nil, isAutoJoinEnabled: isAutoJoinEnabled, seed: seed)
            for index in 0..<voters { cluster.start(index) }
            pass(.milliseconds(600))
            guard let raft = cluster.nodes[0].raft, raft.isLeader else { continue }
            guard raft.term.rawValue == 1, raft.hasCommittedInTerm else { continue }
            cluster.transcript = []
            return
        }
        cluster.transcript.append("node 1 is never elected")
    }

    private mutating func upgrade(_ node: Int) {
        if let rejection = cluster.nodes[node].raft?.rejectionOfUpgrade(to: 1) {
            cluster.transcript.append(rejection.message ?? "\(rejection.error)")
            return
        }
        cluster.apply(node) { $0.raiseKRaftVersion(to: 1, now: $1, &$2) }
    }

    /// Changes the address of a stopped node.
    private mutating func move(_ node: Int) {
        cluster.nodes[node].configuration.endpoints =
            TestQuorum.voter(node + 1, isMoved: true).endpoints
    }

    /// Delivers messages and completes fsyncs until none is left.
    private mutating func settle() {
        for _ in 0..<10_000 {
            if !cluster.network.isEmpty {
                cluster.deliver(0)
            } else if let index = cluster.nodes.firstIndex(where: { !$0.syncs.isEmpty }) {
                cluster.finishSync(index)
            } else {
                return
            }
        }
        cluster.transcript.append("does not settle")
    }

    private mutating func deliver(from node: Int, to peer: Int) {
        while let at = cluster.network.firstIndex(where: { $0.from == node && $0.to == peer }) {
            cluster.deliver(at)
        }
    }

    /// Advances time on all nodes and delivers all messages.
    private mutating func pass(_ duration: Duration) {
        let end = cluster.now + duration
        while cluster.now < end {
            settle()
            cluster.advance(to: min(end, cluster.nextDeadline))
        }
        settle()
    }

    /// Advances time but runs only this node's timers.
    private mutating func timer(of node: Int, after duration: Duration) {
        cluster.now = cluster.now + duration
        cluster.apply(node) { $0.deadlineReached(now: $1, &$2) }
    }

    private mutating func describeAll() {
        for node in cluster.nodes {
            let number = node.id.rawValue
            guard let raft = node.raft else {
                cluster.transcript.append("\(number) is down")
                continue
            }
            let leader = raft.leadership.leader.map { "\($0.rawValue)" } ?? "-"
            cluster.transcript.append(
                "\(number) \(raft.roleName) term=\(raft.term.rawValue) leader=\(leader)"
                    + " committed=\(node.highWatermark) log=\(node.disk.entries)"
                    + (raft.predecessorSteppedDownAt == nil ? "" : " after a resignation"))
        }
    }
}

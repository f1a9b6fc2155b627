public import Model

/// The assignor with which the leader distributes jobs (connectors and tasks) over the workers. It corresponds to
/// Kafka's `IncrementalCooperativeAssignor` (KIP-415).
///
/// The assignor assigns a job only if no member currently owns it. Moving a job therefore takes two rebalances: the
/// first revokes the job, and the second assigns it. Connectors and tasks are balanced separately.
public struct CooperativeAssignor: Sendable {
    /// How long the connectors and tasks of a lost worker stay unassigned, in case that worker returns.
    private let lostWorkerDelay: Duration
    /// The URL of the worker that owned each job in the last assignment that this assignor computed.
    private var previousOwners: [Job: String] = [:]
    private var delayEndsAt: Instant?

    public init(lostWorkerDelay: Duration) { self.lostWorkerDelay = lostWorkerDelay }

    /// Discards the previous assignment, which is out of date once another worker has been the leader.
    public mutating func reset() { (previousOwners, delayEndsAt) = ([:], nil) }

    /// Returns an assignment for each of `members`, which must not be empty. Each assignment is based on `template`.
    public mutating func assign(
        _ jobs: [Job], to members: [WorkerMetadata], template: WorkerAssignment, now: Instant
    ) -> [WorkerAssignment] {
        var results = members.map { _ in template }
        var claims = Dictionary(uniqueKeysWithValues: jobs.map { ($0, 0) })
        for member in members { for job in Set(member.jobs) { claims[job]? += 1 } }
        // If two members claim the same job, revoke it from both, because either claim may be the stale claim.
        var kept = members.map { Set($0.jobs).filter { claims[$0] == 1 }.sorted() }
        for index in members.indices {
            results[index].revoked = Set(members[index].jobs).subtracting(kept[index]).sorted()
        }
        var free = jobs.filter { claims[$0] == 0 }
        let waiting = holdBackLostJobs(&free, members, now: now)
        if lostWorkerDelay > .zero {
            // A restarted worker gets back the connectors and tasks that it ran before.
            free.removeAll { job in
                let owner = members.firstIndex { $0.url == previousOwners[job] && $0.jobs.isEmpty }
                if let owner { results[owner].added.append(job) }
                return owner != nil
            }
        }
        for isTask in [false, true] {
            let kind = free.filter { $0.isTask == isTask }
            Self.distributeJobs(kind, isTask: isTask, &kept, &results, rebalances: waiting.isEmpty)
        }
        previousOwners = waiting
        for index in members.indices {
            results[index].delay = delayEndsAt.map { max($0 - now, .milliseconds(1)) } ?? .zero
            for job in kept[index] + results[index].added {
                previousOwners[job] = members[index].url
            }
        }
        return results
    }

    /// Removes the jobs that are reserved for a lost worker from `free`, and returns each job with that worker's URL.
    private mutating func holdBackLostJobs(
        _ free: inout [Job], _ members: [WorkerMetadata], now: Instant
    ) -> [Job: String] {
        let (urls, candidates) = (Set(members.map(\.url)), Set(free))
        let lost = previousOwners.filter { candidates.contains($0.key) && !urls.contains($0.value) }
        let end = delayEndsAt ?? now + lostWorkerDelay
        delayEndsAt = lost.isEmpty || now >= end ? nil : end
        guard delayEndsAt != nil else { return [:] }
        free.removeAll { lost[$0] != nil }
        return lost
    }

    /// Assigns the unassigned connectors or tasks (see `isTask`) to the least loaded members. If `rebalances` is true,
    /// the method then revokes jobs so that the members' loads will differ by at most one after the next rebalance.
    private static func distributeJobs(
        _ free: [Job], isTask: Bool, _ kept: inout [[Job]], _ results: inout [WorkerAssignment],
        rebalances: Bool
    ) {
        var loads = kept.indices.map {
            (kept[$0] + results[$0].added).count { $0.isTask == isTask }
        }
        func leastLoadedMember() -> Int { loads.indices.min { loads[$0] < loads[$1] } ?? 0 }
        for job in free {
            let member = leastLoadedMember()
            results[member].added.append(job)
            loads[member] += 1
        }
        while rebalances, let most = loads.indices.max(by: { loads[$0] < loads[$1] }),
            loads[most] - loads[leastLoadedMember()] > 1
        {
            let receiver = leastLoadedMember()
            if let index = results[most].added.lastIndex(where: { $0.isTask == isTask }) {
                results[receiver].added.append(results[most].added.remove(at: index))
            } else if let index = indexToRevoke(from: kept[most], isTask: isTask) {
                results[most].revoked.append(kept[most].remove(at: index))
            }
            loads[most] -= 1
            loads[receiver] += 1
        }
    }

    /// Returns the index of the job to revoke. The job is chosen from the connector that has the most jobs on this
    /// worker, so that each connector's tasks are spread over the workers.
    private static func indexToRevoke(from jobs: [Job], isTask: Bool) -> Int? {
        let candidates = jobs.indices.filter { jobs[$0].isTask == isTask }
        let counts = Dictionary(candidates.map { (jobs[$0].connector, 1) }, uniquingKeysWith: +)
        return candidates.max {
            (counts[jobs[$0].connector] ?? 0, $0) < (counts[jobs[$1].connector] ?? 0, $1)
        }
    }
}

/// The rules for dynamic changes that involve more than one value. They are those of the `Reconfigurable`s that Kafka's
/// `DynamicBrokerConfig` calls.
extension BrokerSettings {
    /// The thread counts. One change may at most double or halve each of them.
    private static let threadCounts = [
        "background.threads", "log.cleaner.threads", "num.io.threads", "num.network.threads",
        "num.recovery.threads.per.data.dir", "num.replica.fetchers",
        "remote.log.manager.copier.thread.pool.size",
        "remote.log.manager.expiration.thread.pool.size",
        "remote.log.manager.follower.thread.pool.size", "remote.log.reader.threads",
    ]

    /// Returns the reasons to reject a dynamic change from `old` to these settings. A conflict that `old` already has
    /// is not reported, so that it does not block unrelated changes.
    public func problems(changingFrom old: BrokerSettings) -> [ConfigError] {
        let known = Set(old.conflicts)
        return conflicts.filter { !known.contains($0) } + threadCountProblems(changingFrom: old)
    }

    private func threadCountProblems(changingFrom old: BrokerSettings) -> [ConfigError] {
        var changes = Self.threadCounts.map { (name: $0, from: old.text($0), to: text($0)) }
        let base = "num.network.threads"
        for name in Set(listenerPrefixedNames + old.listenerPrefixedNames).sorted() {
            guard let (listener, bare) = SettingTables.splitListenerPrefix(name), bare == base
            else {
                continue
            }
            changes.append((name, old.text(base, of: listener), text(base, of: listener)))
        }
        return changes.compactMap { name, from, to in
            guard let current = from.flatMap({ Int($0) }), let wanted = to.flatMap({ Int($0) }),
                wanted != current, wanted < max(current / 2, 1) || wanted > current * 2
            else { return nil }
            return ConfigError(
                name, value: to,
                allowed: "at least 1, and between half and double the current value, \(current)")
        }
    }

    private var conflicts: [ConfigError] {
        var found =
            connectionLimitConflicts + retentionConflicts(".ms") + retentionConflicts(".bytes")
        if int("log.retention.ms") == 0 {
            found.append(problem("log.retention.ms", "more than 0, or -1 for no limit"))
        }
        let lagMax = int("log.cleaner.max.compaction.lag.ms")
        if int("log.cleaner.min.compaction.lag.ms") > lagMax {
            found.append(
                problem(
                    "log.cleaner.min.compaction.lag.ms",
                    "at most log.cleaner.max.compaction.lag.ms, \(lagMax)"))
        }
        for (name, least, most) in assignmentIntervalBounds
        where int(name) < least || int(name) > most {
            found.append(problem(name, "between \(least) and \(most)"))
        }
        return found
    }

    private var connectionLimitConflicts: [ConfigError] {
        let limits = ["max.connections", "max.connection.creation.rate"]
        let prefixed = listenerPrefixedNames.filter {
            SettingTables.broker(withListenerPrefix: $0).map { limits.contains($0.name) } == true
        }
        var found = (limits + prefixed).filter { explicitValue($0) == "0" }.map {
            ConfigError($0, value: "0", allowed: "at least 1")
        }
        if int("max.connections.per.ip") == 0, text("max.connections.per.ip.overrides") == "" {
            found.append(
                problem(
                    "max.connections.per.ip",
                    "at least 1, unless max.connections.per.ip.overrides is set"))
        }
        return found
    }

    /// Checks the tiered storage limits that end in `unit` against the retention. For the local retention, -2 means
    /// the same as the total retention and -1 means no limit.
    private func retentionConflicts(_ unit: String) -> [ConfigError] {
        let (total, local) = (int("log.retention" + unit), int("log.local.retention" + unit))
        if total >= 0, local == -1 || local > total {
            return [problem("log.local.retention" + unit, "at most log.retention\(unit), \(total)")]
        }
        let effective = local == -2 ? total : local
        guard effective >= 0, int("log.remote.copy.lag" + unit) > effective else { return [] }
        return [problem("log.remote.copy.lag" + unit, "at most the local retention, \(effective)")]
    }

    private func problem(_ name: String, _ allowed: String) -> ConfigError {
        ConfigError(name, value: text(name), allowed: allowed)
    }
}

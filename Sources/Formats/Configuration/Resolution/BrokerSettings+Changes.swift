/// The rules that compare the settings before and after a dynamic change. They are those of the `Reconfigurable`s that
/// Kafka's `DynamicBrokerConfig` calls.
extension BrokerSettings {
    /// The thread counts. One change may at most double or halve each of them.
    private static let threadCounts = [
        "background.threads", "log.cleaner.threads", "num.io.threads", "num.network.threads",
        "num.recovery.threads.per.data.dir", "num.replica.fetchers",
        "remote.log.manager.copier.thread.pool.size",
        "remote.log.manager.expiration.thread.pool.size",
        "remote.log.manager.follower.thread.pool.size", "remote.log.reader.threads",
    ]

    /// The dynamic settings that name Java classes, each with the class that Kafka uses by default.
    private static let builtInPlugIns = [
        ("metric.reporters", "org.apache.kafka.common.metrics.JmxReporter"),
        (
            "ssl.engine.factory.class",
            "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"
        ),
    ]

    /// Returns the reasons to reject a dynamic change from `old` to these settings. A conflict that `old` already has
    /// is not reported, so that it does not block unrelated changes.
    public func problems(changingFrom old: BrokerSettings) -> [ConfigError] {
        conflicts(addedSince: old).map(\.error) + threadCountProblems(changingFrom: old)
            + plugInProblems(changingFrom: old)
    }

    /// Returns the conflicts of these settings that `old` does not have.
    public func conflicts(addedSince old: BrokerSettings) -> [SettingConflict] {
        let known = Set(old.dynamicConflicts.map(\.error))
        return dynamicConflicts.filter { !known.contains($0.error) }
    }

    /// Rejects an added plug-in class. Martlet cannot check that the class exists, and a Kafka broker that fails to
    /// load a class can ignore all its dynamic configs.
    private func plugInProblems(changingFrom old: BrokerSettings) -> [ConfigError] {
        let file = BrokerSettings(fromFile: fromFile)
        return Self.builtInPlugIns.compactMap { name, builtIn in
            let known = [builtIn] + old.list(name) + file.list(name)
            guard !list(name).allSatisfy(known.contains) else { return nil }
            let allowed = "\(builtIn) or unset, because Martlet cannot load Java classes"
            return ConfigError(name, value: text(name), allowed: allowed)
        }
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
}

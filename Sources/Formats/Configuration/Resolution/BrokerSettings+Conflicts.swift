/// A violated rule between broker settings whose values are each within their ranges.
///
/// A conflict must never be stored, because a Kafka broker that finds a conflict in its dynamic configs ignores all of
/// them. After a rollback, the broker would then delete records by the retention in its `server.properties`.
public struct SettingConflict: Sendable {
    public let error: ConfigError
    /// True if all settings of the rule have dynamic values, so that no `server.properties` can resolve the conflict.
    public let isIndependentOfFile: Bool
}

/// The rules between dynamic settings. Kafka has them in `KafkaConfig.validateValues`, `LogConfig` and the
/// `Reconfigurable`s of `DynamicBrokerConfig`.
extension BrokerSettings {
    /// The conflicts with which Kafka does not start.
    var startupConflicts: [SettingConflict] {
        generalConflicts + (isTieredStorageEnabled ? retentionConflicts : [])
    }

    /// The conflicts with which Kafka rejects a dynamic change.
    var dynamicConflicts: [SettingConflict] {
        generalConflicts + retentionConflicts + connectionLimitConflicts
    }

    private var generalConflicts: [SettingConflict] {
        var found: [SettingConflict] = []
        let (lagMin, lagMax) = (
            "log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"
        )
        if int(lagMin) > int(lagMax) {
            found.append(conflict(lagMin, with: lagMax, "at most \(lagMax), \(int(lagMax))"))
        }
        let (buffer, threads) = ("log.cleaner.dedupe.buffer.size", "log.cleaner.threads")
        if int(buffer) / int(threads) <= 1 << 20 {
            let allowed = "more than 1 MiB for each of the \(int(threads)) \(threads)"
            found.append(conflict(buffer, with: threads, allowed))
        }
        let (perAddress, overrides) = ("max.connections.per.ip", "max.connections.per.ip.overrides")
        if int(perAddress) == 0, text(overrides) == "" {
            found.append(
                conflict(perAddress, with: overrides, "at least 1, unless \(overrides) is set"))
        }
        for (name, least, most) in assignmentIntervalBounds
        where int(name) < least || int(name) > most {
            let error = ConfigError(
                name, value: text(name), allowed: "between \(least) and \(most)")
            found.append(SettingConflict(error: error, isIndependentOfFile: false))
        }
        return found
    }

    private var connectionLimitConflicts: [SettingConflict] {
        let limits = ["max.connections", "max.connection.creation.rate"]
        let prefixed = listenerPrefixedNames.filter {
            SettingTables.broker(withListenerPrefix: $0).map { limits.contains($0.name) } == true
        }
        return (limits + prefixed).filter { explicitValue($0) == "0" }.map {
            SettingConflict(
                error: ConfigError($0, value: "0", allowed: "at least 1"),
                isIndependentOfFile: isDynamic($0))
        }
    }

    private var retentionConflicts: [SettingConflict] {
        [".ms", ".bytes"].compactMap(retentionConflict)
    }

    /// Checks the tiered storage limits that end in `unit` against the retention. For the local retention, -2 means
    /// the same as the total retention and -1 means no limit.
    private func retentionConflict(_ unit: String) -> SettingConflict? {
        let (total, local) = ("log.retention" + unit, "log.local.retention" + unit)
        if int(total) >= 0, int(local) == -1 || int(local) > int(total) {
            return conflict(local, with: total, "at most \(total), \(int(total))")
        }
        let lag = "log.remote.copy.lag" + unit
        let limit = int(local) == -2 ? total : local
        guard int(limit) >= 0, int(lag) > int(limit) else { return nil }
        return conflict(lag, with: limit, "at most the local retention, \(int(limit))")
    }

    private func conflict(_ name: String, with other: String, _ allowed: String) -> SettingConflict
    {
        SettingConflict(
            error: ConfigError(name, value: text(name), allowed: allowed),
            isIndependentOfFile: isDynamic(name) && isDynamic(other))
    }

    private func isDynamic(_ name: String) -> Bool {
        dynamicPerBroker[name] != nil || dynamicDefault[name] != nil
    }
}

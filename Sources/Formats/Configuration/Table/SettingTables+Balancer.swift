extension SettingTables {
    /// The settings of the balancer, which moves replicas between brokers. The active controller reads them.
    @_optimize(none) static var balancer: [Setting] {
        [
            .boolean(
                "balancer.enable", false, update: .clusterWide,
                "Martlet only. Whether the controller keeps the brokers balanced and rebuilds the "
                    + "replicas of dead brokers."),
            .int(
                "balancer.interval.ms", 60_000, valid: .atLeast(100), update: .clusterWide,
                "Martlet only. How often the balancer checks the balance, and how long the set of "
                    + "brokers must be stable before it does."),
            .long(
                "balancer.dead.broker.timeout.ms", 900_000, valid: .atLeast(1000),
                update: .clusterWide,
                "Martlet only. How long a broker must stay fenced before the balancer considers it "
                    + "dead."),
            .int(
                "balancer.imbalance.threshold.percent", 10, valid: .within(1...1000),
                update: .clusterWide,
                "Martlet only. The imbalance that the balancer tolerates, as a percentage of the "
                    + "average per broker."),
            .long(
                "balancer.disk.imbalance.min.bytes", 2_147_483_648, valid: .atLeast(0),
                update: .clusterWide,
                "Martlet only. Self-balancing ignores smaller differences in disk use."),
            .long(
                "balancer.disk.cooldown.ms", 3_600_000, valid: .atLeast(0), update: .clusterWide,
                "Martlet only. How long the balancer waits before it moves a partition again to "
                    + "even out disk use."),
            .list(
                "balancer.exclude.topics", "", update: .clusterWide,
                "Martlet only. Topics whose replicas move only if their broker is drained or dead."),
            .long(
                "balancer.throttle.bytes.per.second", 52_428_800,
                valid: .within(1024...Int64.max, or: -1), update: .clusterWide,
                "Martlet only. The replication throttle per broker for the balancer's moves, or -1 "
                    + "for none."),
            .int(
                "balancer.max.moves", 100, valid: .within(1...200), update: .clusterWide,
                "Martlet only. Maximum number of replicas that the balancer copies at a time."),
            .int(
                "balancer.max.moves.per.broker", 10, valid: .within(1...200), update: .clusterWide,
                "Martlet only. Maximum number of replicas that the balancer copies to one broker "
                    + "at a time."),
        ]
    }
}

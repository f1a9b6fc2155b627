extension SettingTables {
    /// Returns why Martlet accepts a broker setting and ignores it, or nil if the setting has an effect.
    ///
    /// - Parameter name: the name of the setting without a listener prefix.
    public static func reasonForNoEffect(_ name: String) -> String? {
        withoutEffect.first { $0.names.contains(name) }?.reason
    }

    /// The broker settings that Martlet validates and ignores, grouped by reason.
    public static let withoutEffect: [(reason: String, names: [String])] = [
        (
            "Martlet does this work on its event loops, whose number num.event.loops sets",
            [
                "background.threads", "group.coordinator.threads", "num.io.threads",
                "num.network.threads", "num.replica.alter.log.dirs.threads", "num.replica.fetchers",
                "queued.max.requests", "share.coordinator.threads",
            ]
        ),
        (
            "reads from tiered storage share remote.log.reader.cache.bytes, and outlast their fetch",
            [
                "remote.fetch.max.wait.ms", "remote.log.index.file.cache.total.size.bytes",
                "remote.log.index.file.cache.ttl.ms",
            ]
        ),
        (
            "tiered storage is built in, runs on the event loops and paces its transfers evenly",
            [
                "remote.log.manager.copy.quota.window.num",
                "remote.log.manager.copy.quota.window.size.seconds",
                "remote.log.manager.fetch.quota.window.num",
                "remote.log.manager.fetch.quota.window.size.seconds",
                "remote.log.manager.follower.thread.pool.size",
                "remote.log.manager.task.retry.jitter", "remote.log.manager.thread.pool.size",
                "remote.log.metadata.manager.class.path", "remote.log.storage.manager.class.path",
            ]
        ),
        (
            "it tunes a data structure of Kafka that Martlet does not have",
            [
                "delete.records.purgatory.purge.interval.requests",
                "fetch.purgatory.purge.interval.requests",
                "group.coordinator.cached.buffer.max.bytes",
                "internal.metadata.delete.delay.millis",
                "internal.metadata.max.batch.size.in.bytes", "log.cleaner.io.buffer.size",
                "offsets.load.buffer.size", "producer.purgatory.purge.interval.requests",
                "share.coordinator.cached.buffer.max.bytes", "share.coordinator.load.buffer.size",
                "share.fetch.purgatory.purge.interval.requests",
                "transaction.state.log.load.buffer.size",
            ]
        ),
        (
            "Martlet exports all metrics at /metrics on http.listener",
            [
                "controller.performance.always.log.threshold.ms",
                "controller.performance.sample.period.ms", "kafka.metrics.polling.interval.secs",
                "metrics.num.samples", "metrics.recording.level", "metrics.sample.window.ms",
            ]
        ),
        (
            "Martlet throttles replication with a one-second token bucket",
            [
                "alter.log.dirs.replication.quota.window.num",
                "alter.log.dirs.replication.quota.window.size.seconds",
                "replication.quota.window.num", "replication.quota.window.size.seconds",
            ]
        ),
        (
            "the coordinators write uncompressed batches without lingering",
            [
                "group.coordinator.append.linger.ms", "offsets.topic.compression.codec",
                "share.coordinator.append.linger.ms",
                "share.coordinator.state.topic.compression.codec",
            ]
        ),
        (
            "Martlet sizes and paces the replication of partitions and metadata itself",
            [
                "controller.quorum.append.linger.ms", "controller.quorum.fetch.snapshot.max.bytes",
                "replica.fetch.backoff.ms", "replica.fetch.min.bytes",
            ]
        ),
        (
            "Martlet uses its own timeouts, which back off",
            [
                "controller.socket.timeout.ms", "log.dir.failure.timeout.ms",
                "log.initial.task.delay.ms", "server.max.startup.time.ms",
                "socket.connection.setup.timeout.max.ms", "socket.connection.setup.timeout.ms",
            ]
        ),
        (
            "Martlet schedules the renewal of tickets and tokens by the window factor alone",
            [
                "sasl.kerberos.kinit.cmd", "sasl.kerberos.min.time.before.relogin",
                "sasl.kerberos.ticket.renew.jitter", "sasl.login.refresh.buffer.seconds",
                "sasl.login.refresh.min.period.seconds", "sasl.login.refresh.window.jitter",
            ]
        ),
        (
            "it selects a part of Java's security library, and Martlet uses OpenSSL",
            [
                "ssl.keymanager.algorithm", "ssl.secure.random.implementation",
                "security.providers",
            ]
        ),
        (
            "it names Java classes, and Martlet has the behavior of Kafka's default built in",
            [
                "group.share.assignors",
                "group.share.dlq.manager.class.name", "group.share.persister.class.name",
                "group.streams.assignors", "kafka.metrics.reporters", "metric.reporters",
            ]
        ),
        (
            "it names a Java class, and Martlet always stores topology descriptions with the group",
            ["group.streams.topology.description.plugin.class"]
        ),
        (
            "Martlet computes share assignments on the event loop",
            ["group.share.assignor.offload.enable"]
        ),
        (
            "it enables parts of Kafka that are still in development",
            [
                "transaction.two.phase.commit.enable", "unstable.api.versions.enable",
                "unstable.feature.versions.enable",
            ]
        ),
    ]
}

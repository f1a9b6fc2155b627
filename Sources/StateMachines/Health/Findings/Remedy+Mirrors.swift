internal import Model

/// The remedies for cluster mirrors.
extension Remedy {
    /// The largest number of topics that a printed command names. After the operator has run the command, the next
    /// report names the remaining topics.
    private static let mirroredTopicsMax = 20

    private static func command(for mirror: Identifier, _ flags: String) -> String {
        "martlet cluster-mirrors \(mirror.formattedAsShellOption("mirror")) \(flags)"
    }

    /// Returns the `--topics` option that selects these topics, up to `mirroredTopicsMax` of them. The names need no
    /// escaping, because the tool does not treat a legal topic name as a regular expression.
    private static func topicsOption(_ topics: [Identifier]) -> String {
        Identifier(topics.prefix(mirroredTopicsMax).map(\.text).joined(separator: ","))
            .formattedAsShellOption("topics")
    }

    static func describeMirror(_ mirror: Identifier) -> Remedy {
        .keepingData(
            "correct the cause that the evidence names, and check the progress of each partition",
            run: command(for: mirror, "--describe"))
    }

    static func raiseMirrorThrottle(_ mirror: Identifier) -> Remedy {
        .keepingData(
            "if the lag grows, raise mirror.replication.throttled.rate in the mirror's properties, or the bandwidth "
                + "of the link", run: command(for: mirror, "--alter --mirror-config MIRROR_FILE"))
    }

    static func restoreMirrorSource(at servers: String) -> Remedy {
        .keepingData(
            "start the source cluster at \(servers), or repair the network path to it; the mirror then continues "
                + "by itself")
    }

    static func correctMirrorProperties(_ mirror: Identifier) -> Remedy {
        .keepingData(
            "if the source's addresses or credentials have changed, replace the mirror's properties",
            run: command(for: mirror, "--alter --mirror-config MIRROR_FILE"))
    }

    /// Returns the advice, for a health report, to start a failover from the mirror's source cluster to its destination
    /// cluster.
    ///
    /// - Parameter topics: The topics to include in the failover, or nil for all topics of the mirror.
    static func failOver(_ mirror: Identifier, topics: [Identifier]? = nil) -> Remedy {
        .discarding(
            "the source's records that were not copied, and its transactions after the newest cut",
            "if the source's \(topics == nil ? "site is" : "topics are") lost, stop the applications there and "
                + "fail over",
            run: command(for: mirror, "--stop \(topics.map(topicsOption) ?? "--topics '.*'")"))
    }

    static func retryMirroredTopics(_ topics: [Identifier], of mirror: Identifier) -> Remedy {
        .keepingData(
            "if the source has the topic and its records again, continue the copy",
            run: command(for: mirror, "--resume \(topicsOption(topics))"))
    }

    static func copyMirroredTopicAgain(_ topic: Identifier) -> Remedy {
        .discarding(
            "the copied records that the source no longer has",
            "if the source's topic is correct, delete the topic in this cluster, and the mirror copies it again",
            run: "martlet topics --delete \(topic.formattedAsShellOption("topic"))")
    }

    static func resumeMirroredTopics(_ topics: [Identifier], of mirror: Identifier) -> Remedy {
        .keepingData(
            "resume the paused topics",
            run: command(for: mirror, "--resume \(topicsOption(topics))"))
    }

    static func mirrorAgain(_ topics: [Identifier], in mirror: Identifier) -> Remedy {
        .keepingData(
            "if the applications still use the former source, mirror it again; the command changes nothing if "
                + "this cluster has taken writes too",
            run: command(for: mirror, "--start \(topicsOption(topics))"))
    }

    static let failBack = keepingData(
        "if the applications use this cluster, keep all producers away from the former source, and start a "
            + "mirror of this cluster there; delete this mirror if you no longer need the former source"
    )

    static let completeSwitch = keepingData(
        "if the mirror's destination shows the topics as STOPPED, repeat the switch there and point the clients at "
            + "that cluster; after a failover, mirror that cluster here or delete the topics here")

    static func removeFence(of topic: Identifier) -> Remedy {
        .keepingData(
            "if the destination is lost or has cancelled the switch, make each topic writable again, and restore its "
                + "former values of these configs",
            run: "martlet configs --alter \(topic.formattedAsShellOption("topic")) "
                + "--delete-config max.message.bytes,compression.type")
    }

    static func acknowledgeFailover(of mirror: Identifier) -> Remedy {
        .keepingData(
            "write the missing records again, from the source if it returns, and then delete the mirror, whose "
                + "topics remain", run: command(for: mirror, "--delete"))
    }
}

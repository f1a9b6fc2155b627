extension SettingTables {
    /// The settings for the time windows over which quota usage is measured.
    @_optimize(none) static var quotaWindows: [Setting] {
        [
            .int(
                "alter.log.dirs.replication.quota.window.num", 11, valid: .atLeast(1),
                "Number of samples for the quota on moves between log directories."),
            .int(
                "alter.log.dirs.replication.quota.window.size.seconds", 1, valid: .atLeast(1),
                "Time span of each sample for the quota on moves between log directories."),
            .className(
                "client.quota.callback.class", nil,
                "Class that determines client quota limits."),
            .int(
                "controller.quota.window.num", 11, valid: .atLeast(1),
                "Number of samples for controller mutation quotas."),
            .int(
                "controller.quota.window.size.seconds", 1, valid: .atLeast(1),
                "Time span of each sample for controller mutation quotas."),
            .int(
                "quota.window.num", 11, valid: .atLeast(1),
                "Number of samples for client quotas."),
            .int(
                "quota.window.size.seconds", 1, valid: .atLeast(1),
                "Time span of each sample for client quotas."),
            .int(
                "replication.quota.window.num", 11, valid: .atLeast(1),
                "Number of samples for replication quotas."),
            .int(
                "replication.quota.window.size.seconds", 1, valid: .atLeast(1),
                "Time span of each sample for replication quotas."),
        ]
    }
}

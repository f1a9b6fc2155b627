extension MetricCatalog {
    public static let healthCheck = MetricDefinition(
        "martlet_health_check", .gauge, labels: ["check"],
        "The most severe finding of a check of martlet doctor in this node's view: 0 none, 1 note, 2 warning, 3 error."
    )
    public static let healthDeadline = MetricDefinition(
        "martlet_health_deadline_seconds", .gauge, labels: ["check"],
        "The Unix time at which a reported certificate expires, or a reported disk is expected to run out."
    )
    public static let toleratedFailures = MetricDefinition(
        "martlet_health_tolerated_failures", .gauge, labels: ["subject"],
        "The further failures that the quorum, the writes to every partition, and all committed records survive."
    )

    static let healthTable: [MetricDefinition] = [healthCheck, healthDeadline, toleratedFailures]
}

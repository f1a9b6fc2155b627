extension MetricCatalog {
    public static let childProcessRestarts = MetricDefinition(
        "martlet_child_process_restarts_total", .counter, labels: ["cause"],
        "Restarts of the child process that serves the console and the schema registry. "
            + "The cause is exited, unresponsive or memory.")
    public static let childProcessRunning = MetricDefinition(
        "martlet_child_process_running", .gauge,
        "1 while the child process sends heartbeats, otherwise 0. The child process starts on first use."
    )
    public static let childProcessMemory = MetricDefinition(
        "martlet_child_process_memory_bytes", .gauge,
        "Memory of the child process that counts towards its limit, in bytes.")
    public static let childProcessMemoryMax = MetricDefinition(
        "martlet_child_process_memory_max_bytes", .gauge,
        "Memory limit of the child process, in bytes.")

    static let childProcessTable: [MetricDefinition] = [
        childProcessRestarts, childProcessRunning, childProcessMemory, childProcessMemoryMax,
    ]
}

internal import ConnectAPI
internal import ConnectCore
internal import Model
internal import Ports

/// The driver that runs a connector on the connector's thread and collects its task configurations. This type
/// corresponds to Kafka's `WorkerConnector`.
struct WorkerConnector {
    /// The maximum size in bytes of one task's settings, and of all tasks' settings together. Each task's settings must
    /// fit in one record of the config topic, and the leader writes all these records at once.
    private static let sizeMax = (task: 1_040_000, total: 30 << 20)

    private let control: TaskThreadControl
    private let services: PluginServices

    init(_ control: TaskThreadControl, _ services: PluginServices) {
        (self.control, self.services) = (control, services)
    }

    func run() throws(ConnectError) {
        let ineffective = services.worker.settingWarnings(
            services.setup.settings.values, of: services.setup.plugin)
        for warning in ineffective {
            services.log.warn("settingIgnored", ["warning": warning.message])
        }
        services.setWarnings(ineffective.map(\.message), about: "settings")
        let connector = try services.makeConnector()
        defer { connector.stop() }
        try connector.start()
        _ = control.confirmPauseState()
        services.isReconfigurationRequested = true
        while true {
            let delay = try connector.refresh()
            if exchange(&services.isReconfigurationRequested, with: false) {
                let tasks = try generateTaskSettings(of: connector)
                control.herder.post { [id = control.id] in $0.runGeneratedTasks(id, tasks) }
            }
            repeat { try services.sleep(for: delay ?? .hours(24)) } while delay == nil
        }
    }

    private func generateTaskSettings(of connector: any Connector) throws(ConnectError)
        -> [JobSettings]
    {
        let (setup, tasksMax) = (services.setup, services.setup.config[ConnectorSetting.tasksMax])
        let tasks = try connector.taskConfigs(maxTasks: tasksMax)
        let limit = services.worker.config[WorkerSetting.tasksLimit]
        guard tasks.count <= limit else {
            throw ConnectError(
                .config,
                "The connector generated \(tasks.count) tasks, but this worker allows \(limit) for one connector, "
                    + "because each task needs a thread and several connections.",
                remedy:
                    "Lower tasks.max, or raise the workers' setting \(WorkerSetting.tasksLimit.name)."
            )
        }
        guard tasks.count <= tasksMax || !setup.config[ConnectorSetting.enforcesTasksMax] else {
            throw ConnectError(
                .config,
                "The connector generated \(tasks.count) tasks, but tasks.max is \(tasksMax).",
                remedy: "Increase tasks.max.")
        }
        var additions = ["task.class": type(of: connector).taskClassName]
        if setup.plugin.kind == .sink {
            for name in ["topics", "topics.regex"] { additions[name] = setup.settings.values[name] }
        }
        var total = 0
        return try tasks.map { task throws(ConnectError) in
            let settings = setup.settings.restoringVariables(in: task.merging(additions) { $1 })
            let size = settings.encodedSize
            total += size
            guard size <= Self.sizeMax.task, total <= Self.sizeMax.total else {
                throw ConnectError(
                    .config,
                    "The settings of the connector's tasks exceed \(Self.sizeMax.task) bytes for one task or "
                        + "\(Self.sizeMax.total) bytes in total.",
                    remedy: "Shorten the configuration, or change tasks.max.")
            }
            return settings
        }
    }
}

import Foundation
import PackagePlugin

/// A build plugin that runs `wire-generator` on a module's `Definitions/` before the module is compiled.
@main struct WireGeneratorPlugin: BuildToolPlugin {
    func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
        guard let target = target as? any SourceModuleTarget else { return [] }
        let own = schemas(in: target.directoryURL)
        var otherModules: [String] = []
        let kind: String
        let spanning: [String]
        // The manifest adds a prefix to some target names, but not to their folders.
        switch target.directoryURL.lastPathComponent {
        case "Wire":
            kind = "tables"
            spanning = ["ApiKey+All", "ExtensionField+All"]
            otherModules = ["WireMessages", "InternalRecords", "PrivateMessages"]
        case "PrivateMessages":
            kind = "private"
            spanning = ["PrivateMessageCatalogue"]
            otherModules = ["InternalRecords"]
        case "WireMessages":
            kind = "messages"
            spanning = ["MessageCatalogue"]
        default:
            kind = "records"
            spanning = ["RecordCatalogue", "MetadataRecord"]
        }
        let others = otherModules.flatMap {
            schemas(in: context.package.directoryURL.appending(path: "Sources/Formats/\($0)"))
        }
        let paths = own.map { $0.path() } + ["--"] + others.map { $0.path() }
        let output = context.pluginWorkDirectoryURL
        let names = own.map { $0.deletingPathExtension().lastPathComponent } + spanning
        return [
            .buildCommand(
                displayName: "Generating \(target.name)",
                executable: try context.tool(named: "wire-generator").url,
                arguments: [kind, output.path()] + paths,
                inputFiles: own + others,
                outputFiles: names.map { output.appending(path: $0 + ".swift") })
        ]
    }

    /// Returns the schema files under `Definitions/`, sorted because directory order differs between machines.
    private func schemas(in directory: URL) -> [URL] {
        let definitions = directory.appending(path: "Definitions")
        let files = FileManager.default.enumerator(at: definitions, includingPropertiesForKeys: nil)
        var found: [URL] = []
        while let file = files?.nextObject() as? URL {
            if file.pathExtension == "schema" { found.append(file) }
        }
        return found.sorted { $0.path() < $1.path() }
    }
}

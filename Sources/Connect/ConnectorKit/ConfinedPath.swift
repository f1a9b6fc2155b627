package import ConnectAPI
internal import Platform
package import Ports

/// The path in a connector's setting `file`, which must lead into a directory that the worker allows.
package struct ConfinedPath {
    private static let setting = "file.connector.directories"

    /// The path as configured. It identifies the source partition.
    package let text: String
    private let directories: [String]
    private let fileSystem = LinuxFileSystem()

    package init(_ text: String, context: any PluginContext) {
        self.text = text
        // In Kafka, an operator enables the file connectors by adding their jar to the plug-in path.
        let hasKafkasJar = context.workerProperties["plugin.path"]?.split { $0 == "/" || $0 == "," }
            .contains { $0.hasPrefix("connect-file") }
        let list = context.workerProperties[Self.setting] ?? (hasKafkasJar == true ? "." : "")
        directories = list.split(separator: ",").map(\.trimmedAsInJava).filter { !$0.isEmpty }
    }

    /// The result of validating the setting.
    package var problems: [ConfigProblem] {
        do { _ = try resolved() } catch { return [ConfigProblem("file", error.description)] }
        return []
    }

    /// Opens the file. Returns nil if it does not exist and `mode` does not create it.
    package func open(_ mode: OpenMode) throws(ConnectError) -> (any File)? {
        let path = try resolved()
        do { return try fileSystem.open(path, mode) } catch {
            guard error.kind == .notFound, mode == .read else { throw ConnectError(error) }
            return nil
        }
    }

    /// Returns the path without symbolic links. Throws if it is not allowed.
    package func resolved() throws(ConnectError) -> String {
        // All failures have the same message, which therefore reveals nothing about paths outside the directories.
        let roots = directories.compactMap(canonical).map { $0 == "/" ? $0 : $0 + "/" }
        guard let path = canonical(text),
            roots.contains(where: { path.utf8.starts(with: $0.utf8) }),
            isRegularOrMissing(path)
        else {
            throw ConnectError(
                .config,
                "The path \(text) is not that of a regular file in an existing, allowed directory.",
                remedy: "Add the directory to the worker's setting \(Self.setting).")
        }
        return path
    }

    /// Another process may create or remove the file between two of these checks.
    private func isRegularOrMissing(_ path: String) -> Bool {
        !fileSystem.exists(path) || fileSystem.isRegularFile(path) || !fileSystem.exists(path)
    }

    /// Returns nil for a path that cannot be resolved, which is never allowed.
    private func canonical(_ path: String) -> String? {
        do { return try fileSystem.canonicalPath(path) } catch { return nil }
    }
}

extension ConnectError {
    package init(_ error: FileError) {
        self.init(
            .failed, "A file operation failed: \(error).",
            remedy: "Check the file's permissions and its disk.")
    }
}

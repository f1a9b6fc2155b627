internal import ConnectCapture
internal import ToolKit

/// The check of the database and of the flags before a copy starts.
struct DatabaseCheck {
    let plan: CopyPlan
    let output: ToolOutput

    /// Throws unless the copy can start.
    ///
    /// - Parameter isNew: False if the copy continues. A problem of single tables is then only a warning, because it
    ///   must not stop the other tables, and because the capture connector keeps the hidden values out of the copy.
    func run(on database: any CapturedDatabase, isNew: Bool) throws {
        let unmet = try database.unmetRequirements()
        guard unmet.allSatisfy({ $0.concernsSomeTables && !isNew }) else {
            throw ToolFailure.failed(
                "The database is not ready for a copy. Have an administrator run these statements:\n\n"
                    + Self.script(for: unmet))
        }
        if !unmet.isEmpty {
            output.error("Warning: Some tables need these statements:\n\(Self.script(for: unmet))")
        }
        let columns = try database.columns()
        let unmatched = try plan.selection.unmatchedNames(
            among: columns, tables: database.allTables())
        let problems =
            try plan.selection.exposedPartitions(among: database.partitionsOfCapturedTables())
            + (isNew ? plan.selection.exposedColumns(among: columns) + unmatched : [])
        guard problems.isEmpty else { throw ToolFailure.failed(problems.joined(separator: "\n")) }
        for sentence in unmatched { output.error("Warning: \(sentence)") }
    }

    /// Returns the remedies, each once, below comments that state their problems.
    private static func script(for requirements: [CaptureRequirement]) -> String {
        var seen: Set<String> = []
        return requirements.map(\.problem).filter { seen.insert($0).inserted }.flatMap { problem in
            ["-- \(problem)"]
                + requirements.filter { $0.problem == problem }.map(\.remedy)
                .filter { seen.insert($0).inserted }
        }.joined(separator: "\n")
    }
}

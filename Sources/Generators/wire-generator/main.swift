// wire-generator KIND OUTPUT-DIRECTORY FILE... [-- FILE...]
//
// Generates Swift from .schema files: one file per schema, plus files that cover all of them. KIND is `messages`
// (Kafka's APIs), `private` (the private APIs), `records`, or `tables` (the headers, and the tables of API keys and of
// extension fields). The files after `--` belong to other modules. They are checked together with the module's own
// files and appear in the tables. Unchanged outputs are not rewritten, which avoids recompiling them.

internal import FoundationEssentials
internal import Glibc
internal import WireSchema

/// Prints `text` and exits with a failure, which SwiftPM reports as a build error.
func fail(_ text: String) -> Never {
    print(text)
    exit(1)
}

func run() throws {
    let arguments = CommandLine.arguments.dropFirst()
    guard arguments.count >= 3 else {
        fail("usage: wire-generator messages|private|records|tables OUTPUT FILE... [-- FILE...]")
    }
    let kind = arguments[1]
    let output = arguments[2]
    let paths = arguments.dropFirst(2)
    let all = try paths.filter { $0 != "--" }.map {
        try SchemaParser.parse(try String(contentsOfFile: $0, encoding: .utf8), file: $0)
    }
    let files = Array(all.prefix(paths.prefix { $0 != "--" }.count))
    let errors = SchemaChecker.check(all)
    if !errors.isEmpty { fail(errors.map(\.description).joined(separator: "\n")) }

    var outputs: [(String, String)] = []
    for file in files {
        let name = file.name.split(separator: "/").last?.dropLast(".schema".count) ?? ""
        outputs.append((name + ".swift", SwiftRenderer.messages(of: file)))
    }
    switch kind {
    case "messages", "private":
        let name = kind == "private" ? "PrivateMessageCatalogue" : "MessageCatalogue"
        outputs.append((name + ".swift", SwiftRenderer.messageCatalogue(files, name: name)))
    case "tables":
        outputs.append(("ApiKey+All.swift", SwiftRenderer.apiKeys(all)))
        outputs.append(("ExtensionField+All.swift", SwiftRenderer.extensionFields(all)))
    case "records":
        outputs.append(("RecordCatalogue.swift", SwiftRenderer.recordCatalogue(files)))
        outputs.append(("MetadataRecord.swift", SwiftRenderer.metadataRecord(files)))
    default: fail("‘\(kind)’ must be messages, private, records or tables")
    }
    for (name, text) in outputs {
        let path = output + "/" + name
        if (try? String(contentsOfFile: path, encoding: .utf8)) == text { continue }
        try text.write(toFile: path, atomically: true, encoding: .utf8)
    }
}

do {
    try run()
} catch let error as SchemaError {
    fail(error.description)
}

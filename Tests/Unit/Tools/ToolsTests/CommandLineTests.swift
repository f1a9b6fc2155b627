import ClientRuntime
import Configuration
import Model
import TestSupport
import Testing
import TextFormats

@testable import AdminTools
@testable import NodeTools
@testable import ToolKit
@testable import Tools

/// Runs a tool's argument validation on `words` and returns the usage error, or nil if the arguments are valid.
private func usageError(_ tool: any Tool.Type, _ words: String...) -> String? {
    do {
        try tool.checkActions(
            Arguments(words, flags: tool.flags, maxPositionals: tool.maxPositionals))
        return nil
    } catch ToolFailure.usage(let reason) {
        return reason
    } catch {
        return "\(error)"
    }
}

@Suite("Suggestions")
struct SuggestionTests {
    @Test(arguments: [
        ("--boostrap-server", "--bootstrap-server"), ("--bootstrap-servers", "--bootstrap-server"),
        ("--lsit", "--list"), ("--LIST", "--list"), ("list", "--list"),
        ("--de", "--delete, --deleted or --describe"),
        ("--replica-factor", "--replication-factor"),
        ("--brokerlist", "--bootstrap-server"), ("--factor", "--replication-factor"),
    ])
    func `the error for a mistyped flag suggests similar flags`(_ word: String, _ expected: String)
    {
        #expect(
            usageError(TopicCommand.self, word)?.hasSuffix("\nDid you mean \(expected)?") == true)
    }

    @Test
    func `flag suggestions exclude removed flags and flags that do not resemble the mistyped one`()
    {
        #expect(
            usageError(TopicCommand.self, "--zookeper") == "zookeper is not a recognized option")
        #expect(usageError(TopicCommand.self, "--banana") == "banana is not a recognized option")
    }

    @Test func `the error for a mistyped tool name suggests similar tools`() {
        for name in ["topic", "tpoics", "kafka-topics.sh"] {
            #expect(Tools.suggestion(for: name) == "\nDid you mean topics?")
        }
        #expect(Tools.suggestion(for: "produce").contains("console-producer"))
        #expect(Tools.suggestion(for: "banana") == "")
    }
}

@Suite("Bootstrap servers")
struct BootstrapServersTests {
    private func resolve(flag: String? = nil, file: String = "", variable: String? = nil) throws
        -> [String]
    {
        let environment = variable.map { [BootstrapServers.variable: $0] } ?? [:]
        return try BootstrapServers.resolve(
            flag: flag, properties: Properties(parsing: file), environment: environment
        ).map(\.description)
    }

    @Test
    func
        `--bootstrap-server overrides bootstrap.servers, the environment variable and the default`()
        throws
    {
        #expect(try resolve(flag: "a:1", file: "bootstrap.servers=b:2", variable: "c:3") == ["a:1"])
        #expect(try resolve(file: "bootstrap.servers=b:2", variable: "c:3") == ["b:2"])
        #expect(try resolve(variable: "c:3,d:4") == ["c:3", "d:4"])
        #expect(try resolve(variable: "") == ["localhost:9092"])
        #expect(try resolve() == ["localhost:9092"])
    }

    @Test func `no default bootstrap server is used if bootstrap.controllers is set`() {
        #expect(throws: ToolFailure.self) { try resolve(file: "bootstrap.controllers=a:1") }
    }

    @Test func `no tool requires the bootstrap-server flag`() {
        for flag in Tools.pages.flatMap(\.flags) where flag.name == "bootstrap-server" {
            #expect(!flag.isRequired)
        }
    }

    @Test func `MARTLET_BOOTSTRAP_SERVER does not become a broker setting in a container`() {
        #expect(ContainerEnvironment.key(of: BootstrapServers.variable) == nil)
    }
}

@Suite("Tool overview")
struct OverviewTests {
    @Test func `martlet help lists every tool on an indented line, starting with the up command`() {
        let names = Tools.overview().split(separator: "\n").filter { $0.hasPrefix(" ") }
            .map { String($0.split(separator: " ")[0]) }
        #expect(names.first == "up")
        #expect(names == Tools.all.map { $0.name } + ["version", "help"])
    }
}

@Suite("JSON output")
struct JSONOutputTests {
    @Test func `every list and describe action accepts the json flag`() {
        var count = 0
        for page in Tools.pages {
            let switches = page.shownFlags.filter { $0.kind == .boolean }.map { "--\($0.name)" }
            let actions = switches + page.subcommands
            let json = page.flags.first { $0.name == "json" }
            for action in actions {
                let verb = action.split(separator: "-").first ?? ""
                guard ["list", "describe", "info"].contains(verb) else { continue }
                #expect(json?.actions.contains(action) == true, "\(page.name) \(action)")
                count += 1
            }
            for action in json?.actions ?? [] {
                #expect(actions.contains(action), "\(page.name) has no action \(action)")
            }
        }
        #expect(count >= 23)
    }

    @Test func `--json is a usage error for an action that has no JSON output`() {
        #expect(
            usageError(TopicCommand.self, "--create", "--json")
                == "Option --json can only be used with --list, --describe or --alter.")
        #expect(usageError(FeatureCommand.self, "upgrade", "--json") != nil)
        #expect(usageError(TopicCommand.self, "--json", "--list") == nil)
        #expect(usageError(FeatureCommand.self, "--json", "describe") == nil)
        #expect(usageError(GetOffsetsCommand.self, "--json") == nil)
    }

    @Test
    func `JSON documents keep key order and 64-bit integers, and use null for unknown values`() {
        let rack: String? = nil
        let document: JSONValue = [
            "offset": Offset(Int64.max), "leader": BrokerID.none, "rack": rack,
            "ids": [BrokerID(0)], "name": "a\"\\\n\u{1}é",
        ]
        #expect(
            document.rendered
                == #"{"offset":9223372036854775807,"leader":null,"rack":null,"ids":[0],"#
                + #""name":"a\"\\\n\u0001é"}"#)
    }
}

import Testing

@testable import ToolKit
@testable import Tools

@Suite("Command-line argument parsing")
struct ArgumentsTests {
    static let flags = [
        Flag.bootstrapServer, Flag.zookeeper,
        Flag("list", "On or off."),
        Flag("topic", .value("name"), "One value."),
        Flag("config", .values("k=v"), "Many values."),
        Flag("props", .list("k=v"), "A list."),
        Flag("offset", .value("n"), "A number.", letter: "o"),
    ]

    func parse(_ line: String, positionals: Int = 0) throws -> Arguments {
        try Arguments(
            line.split(separator: " ").map(String.init), flags: Self.flags,
            maxPositionals: positionals)
    }

    func rejection(_ line: String) -> String? {
        do {
            _ = try parse(line)
            return nil
        } catch ToolFailure.usage(let reason) {
            return reason
        } catch {
            return "\(error)"
        }
    }

    @Test func `an option's value may follow a space, an equals sign or a one-letter flag`() throws
    {
        #expect(try parse("--topic a").value("topic") == "a")
        #expect(try parse("--topic=a=b").value("topic") == "a=b")
        #expect(try parse("-o -5").number("offset") == -5)
        #expect(try parse("--list").has("list"))
        #expect(try parse("--config a=1 --config b=2").values("config") == ["a=1", "b=2"])
        #expect(try parse("--props a=1 b=2 --list").values("props") == ["a=1", "b=2"])
    }

    @Test func `an option may be abbreviated or have a single dash, as in Kafka's tools`() throws {
        #expect(try parse("--top a").value("topic") == "a")
        #expect(try parse("-topic a -li").has("list"))
        #expect(try parse("--bootstrap h:1").deprecatedFlags.isEmpty)
    }

    @Test func `subcommands are parsed as positional arguments`() throws {
        let arguments = try parse("--topic a describe --list", positionals: 1)
        #expect(arguments.positionals == ["describe"])
        #expect(arguments.has("list"))
        #expect(rejection("describe") == "describe is not an option")
    }

    @Test func `unknown options, missing values and unexpected values are rejected`() {
        #expect(rejection("--bogus") == "bogus is not a recognized option")
        #expect(rejection("-x") == "x is not a recognized option")
        #expect(rejection("--topic") == "Option topic requires an argument")
        #expect(rejection("--topic --list") == "Option topic requires an argument")
        #expect(rejection("--list=yes") == "--list takes no value")
    }

    @Test func `repeating a single-value option is rejected`() throws {
        #expect(
            rejection("--topic a --topic b")
                == "Found multiple arguments for option topic, but you asked for only one")
        #expect(rejection("--list --list") == nil)
        // Kafka's newer tools use the last value.
        let last = try Arguments(
            ["--topic", "a", "--topic", "b"], flags: Self.flags, lastValueWins: true)
        #expect(last.values("topic") == ["b"])
    }

    @Test func `the error for a removed option names its replacement`() {
        #expect(
            rejection("--zookeeper h:2181")
                == "--zookeeper was removed. Use --bootstrap-server instead.")
    }

    @Test func `a deprecated option name is accepted and reported with its new name`() throws {
        let arguments = try parse("--broker-list h:1")
        #expect(arguments.value("bootstrap-server") == "h:1")
        #expect(arguments.deprecatedFlags.map(\.old) == ["--broker-list"])
        #expect(arguments.deprecatedFlags.map(\.new) == ["--bootstrap-server"])
    }

    @Test func `a numeric option must be a number within its range`() throws {
        #expect(throws: ToolFailure.self) { try parse("--offset x").number("offset") }
        #expect(throws: ToolFailure.self) { try parse("--offset 7").number("offset", in: 0...5) }
    }

    @Test func `a command line must contain exactly one action option`() throws {
        #expect(try parse("--list").exactlyOne(of: ["list", "topic"]) == "list")
        #expect(throws: ToolFailure.self) {
            try parse("--list --topic a").exactlyOne(of: ["list", "topic"])
        }
        #expect(throws: ToolFailure.self) { try parse("").exactlyOne(of: ["list", "topic"]) }
    }
}

@Suite("Tool name resolution")
struct ToolNameTests {
    @Test func `the tool is selected by the executable name or the first argument`() {
        func name(_ words: String...) -> String? { ToolInvocation.parse(words)?.name }
        #expect(name("/usr/bin/kafka-topics.sh", "--list") == "topics")
        #expect(name("kafka-console-producer") == "console-producer")
        #expect(name("martlet", "topics", "--list") == "topics")
        #expect(name("martlet") == nil)
        #expect(ToolInvocation.parse(["kafka-topics", "--list"])?.arguments == ["--list"])
    }

    @Test func `kafka-run-class.sh selects a tool by its Java class name`() throws {
        let offsets = try #require(
            ToolInvocation.parse([
                "/opt/kafka/bin/kafka-run-class.sh", "-Xmx1g", "kafka.tools.GetOffsetShell",
                "--topic", "t",
            ]))
        #expect(offsets.name == "get-offsets")
        #expect(offsets.arguments == ["--topic", "t"])
        #expect(
            ToolInvocation.parse(["kafka-run-class.sh", "com.example.Own"])?.name
                == "com.example.Own")
        #expect(ToolInvocation.parse(["kafka-run-class.sh"]) == nil)
        // The console tools for schemas, such as avro-console-producer, have no class of their own.
        for name in Tools.all.filter({ !$0.scripts.isEmpty }).map({ $0.name })
        where name != "server-stop" && !name.split(separator: "-").dropFirst().contains("console") {
            #expect(JavaClassName.hasClassName(name), "\(name)")
        }
    }

    @Test func `tool names are unique`() {
        let names = Tools.all.map { $0.name }
        #expect(Set(names).count == names.count)
    }

    @Test func `no tool has duplicate option names or letters`() {
        for tool in Tools.all {
            let names = (tool.flags + Flag.common).flatMap { [$0.name] + $0.aliases }
            #expect(Set(names).count == names.count, "\(tool.name)")
            let letters = tool.flags.compactMap(\.letter)
            #expect(Set(letters).count == letters.count, "\(tool.name)")
        }
    }
}

import Testing

@Suite("Source conventions")
struct SourceConventionTests {
    private let tree = SourceTree.shared

    /// Reports every line of `files` whose code contains one of `words`.
    private func expectNone(
        of words: [String], in files: [SourceTree.File], _ reason: String,
        except allowed: (SourceTree.File) -> Bool = { _ in false }
    ) {
        for file in files where !allowed(file) {
            for word in words {
                for (number, line) in file.lines(with: word) where line.code.contains(word) {
                    // The declaration of a protocol's method, such as `func sleep(`, is not a call.
                    if line.code.contains("func" + word) { continue }
                    Issue.record("\(file.path):\(number): \(word): \(reason)")
                }
            }
        }
    }

    @Test func `no file or directory has a generic name such as Utils or Helpers`() {
        let banned = ["Utils", "Util", "Helpers", "Helper", "Common", "Misc", "New", "Stuff"]
        for file in tree.swift {
            let parts = file.folders + [String(file.name.dropLast(".swift".count))]
            for part in parts where banned.contains(part) {
                Issue.record("\(file.path): \(part) is too generic a name")
            }
            let stem = file.name.split(separator: "+")[0]
            #expect(
                !["Utils", "Helpers", "Util.swift", "Utils.swift", "Helpers.swift"].contains {
                    stem.hasSuffix($0)
                }, "\(file.path) is too generic a name")
        }
    }

    @Test func `sources do not force-try, force-cast, call fatalError or swallow errors`() {
        expectNone(
            of: ["try!", " as! ", " try? ", "(try? ", "fatalError("], in: tree.sources,
            "handle the error, or use preconditionFailure to state why it cannot occur",
            except: { ["WireGeneratorPlugin", "wire-generator"].contains($0.module) })
        expectNone(of: ["catch {}", "catch { }"], in: tree.sources, "errors must be handled")
    }

    @Test func `log events and error messages of a node take their remedies from the table`() {
        let commands = ["recover-quorum", "take-over", "accept-loss", "confirm-recovery"]
        let folders = ["Sources/Server/", "Sources/Adapters/RemoteLogClient/"]
        for file in tree.sources where folders.contains(where: file.path.hasPrefix) {
            for word in commands + [#""remedy""#] {
                for (number, line) in file.lines(with: word) where !line.containsBytes(of: "// ") {
                    let isFromTable = ["Remedy.", "remedies"].contains {
                        line.containsBytes(of: $0)
                    }
                    #expect(isFromTable, "\(file.path):\(number): use a Remedy")
                }
            }
        }
    }

    @Test func `server modules do not use Swift concurrency or Dispatch`() {
        // The first character excludes type names such as `CompactionTask`.
        let tasks = [" Task {", "(Task {", "[Task {", ".Task {"]
        let files = tree.sources.filter {
            ModuleLayers.synchronousModules.contains(Module(name: $0.module, layer: $0.layer))
                || $0.belongs(to: ["ClientRuntime/CompactedTopics"])
        }
        let reason = "server modules must use event loops"
        expectNone(of: tasks + ["Task.detached", "Task.sleep", "DispatchQueue"], in: files, reason)
        // These files wrap the application's asynchronous functions, but they start no task (decision 0239).
        let declarations = [
            "AsyncProcessing.swift", "Topology+AsyncProcessors.swift",
            "KStream+AsyncOperators.swift",
        ]
        expectNone(
            of: [" async ", "await "], in: files, reason, except: { declarations.contains($0.name) }
        )
    }

    @Test func `libraries with generic record paths have no package imports`() {
        let modules = ["MartletClient", "StreamsCore", "StreamsDSL"]
        expectNone(
            of: ["package import "], in: tree.sources.filter { modules.contains($0.module) },
            "this prevents specialization for the application's types (docs/design/streams.md)")
    }

    /// With optimization, Swift 6.3 can lose the elements of a tuple that were written before a suspension
    /// (swiftlang/swift#91911). A debug build does not show that fault.
    @Test func `no tuple expression awaits after its first element`() {
        for file in tree.sources where file.text.containsBytes(of: "await ") {
            for line in Self.tuplesThatAwait(in: file.lines) {
                Issue.record("\(file.path):\(line): store the awaited value in a constant first")
            }
        }
    }

    @Test(arguments: [
        ("return (id, .success(try await read()))", [1]), ("{\n(\nid,\nawait read())\n}", [4]),
        ("return (await read(), id)", []), ("send(id, await read())", []),
    ])
    func `the tuple scanner finds an await after the first element`(code: String, lines: [Int]) {
        #expect(Self.tuplesThatAwait(in: code.split(separator: "\n")) == lines)
    }

    /// Returns the numbers of the lines on which a tuple expression has an `await` after a comma.
    private static func tuplesThatAwait(in lines: [Substring]) -> [Int] {
        var open: [(isTuple: Bool, hasComma: Bool)] = []
        var found: [Int] = []
        for (number, line) in zip(1..., lines) {
            let code = line.code
            var previous: Character = " "
            for (index, character) in zip(code.indices, code) {
                switch character {
                // The parenthesis of a call follows its callee without a space.
                case "(", "[", "{": open.append((character == "(" && previous == " ", false))
                case ")", "]", "}": _ = open.popLast()
                case "," where !open.isEmpty: open[open.count - 1].hasComma = true
                case "a" where code[index...].hasPrefix("await "):
                    if open.contains(where: { $0.isTuple && $0.hasComma }) { found.append(number) }
                default: break
                }
                previous = character
            }
        }
        return found
    }

    @Test func `tests do not sleep`() {
        expectNone(
            of: [" sleep(", "\tsleep(", "usleep(", "Task.sleep", ".sleep(for"], in: tree.tests,
            "wait for a condition instead of sleeping")
    }

    @Test func `unsafe code appears only in approved modules`() {
        expectNone(
            of: ["unsafe "], in: tree.sources, "this module must not use unsafe code",
            except: {
                $0.belongs(to: ModuleLayers.unsafeModules) || $0.module == "wire-generator"
            })
        expectNone(
            of: ["@unchecked Sendable", "nonisolated(unsafe)"], in: tree.sources,
            "this module must not bypass Sendable checks",
            except: { $0.belongs(to: ModuleLayers.uncheckedSendableModules) })
        for file in tree.sources {
            let isUnchecked =
                file.text.containsBytes(of: "@unchecked Sendable")
                || file.text.containsBytes(of: "nonisolated(unsafe)")
            let isExplained = !isUnchecked || file.text.containsBytes(of: "SAFETY:")
            #expect(isExplained, "\(file.path): add a SAFETY: comment")
        }
    }

    @Test func `every TODO comment references an issue number`() {
        for file in tree.files where file.module != "ArchitectureTests" {
            for word in ["TODO", "FIXME", "XXX", "HACK"] {
                for (number, line) in file.lines(with: word) {
                    guard let range = line.range(of: word) else { continue }
                    let rest = line[range.upperBound...]
                    let isWord = rest.first.map { !$0.isLetter } ?? true
                    let isAllowed = !isWord || rest.hasPrefix("(#")
                    #expect(isAllowed, "\(file.path):\(number): \(word)")
                }
            }
        }
    }

    @Test func `no file contains a machine-specific absolute path`() {
        let places = ["/" + "work/", "/" + "home/", "/" + "root/", "/" + "Users/"]
        for file in tree.files where file.module != "ArchitectureTests" {
            for place in places {
                for (number, _) in file.lines(with: place) {
                    Issue.record("\(file.path):\(number): \(place)")
                }
            }
        }
    }

    @Test func `no script kills processes by name`() {
        for file in tree.files where !file.isSwift && !file.path.hasSuffix(".md") {
            for word in ["pkill", "killall"] {
                for (number, _) in file.lines(with: word) {
                    Issue.record("\(file.path):\(number): \(word) can kill unrelated processes")
                }
            }
        }
    }

    @Test func `every test name is a sentence in backticks`() {
        for file in tree.tests {
            for (number, line) in file.lines(with: "@Test") {
                let next = number < file.lines.count ? file.lines[number] : ""
                guard line.containsBytes(of: "func ") || next.containsBytes(of: "func ") else {
                    continue
                }
                let name = line.containsBytes(of: "func ") ? line : next
                #expect(
                    name.containsBytes(of: "func `"),
                    "\(file.path):\(number): a test name must be a sentence in backticks")
            }
        }
    }
}

extension Substring {
    /// Returns the range of the first occurrence of `word`.
    fileprivate func range(of word: String) -> Range<Substring.Index>? {
        var start = startIndex
        while start < endIndex {
            if self[start...].hasPrefix(word) {
                return start..<index(start, offsetBy: word.count)
            }
            start = index(after: start)
        }
        return nil
    }
}

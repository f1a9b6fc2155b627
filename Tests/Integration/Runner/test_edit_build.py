"""Tests which modules the edit build recompiles, and that its executable reflects every edit."""

import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

import swift_declarations
from support.cluster import ROOT

SOURCE = """import Model

public struct Span: Sendable {
    public var start = 0
    private var length: Int { didSet { check() } }
    public static let limit = 10
    public var end: Int { start + length }
    public init(start: Int) { self.start = start }
    public func contains(_ offset: Int, strictly: Bool = false) -> Bool { offset < end }
    @inlinable public func shifted() -> Int { start + 1 }
    public func offsets() -> some Sequence<Int> { start..<end }
    private func check() {}
}

enum State {
    case open, closed
}

public protocol Reader {
    func read()
}

public class Base {
    func first() {}
}

public typealias Position = Int32
"""


def change(old, new):
    assert SOURCE.count(old) == 1, old
    return swift_declarations.compare([SOURCE], [SOURCE.replace(old, new)])


class Declarations(unittest.TestCase):
    def test_bodies_comments_imports_and_private_functions_affect_no_importer(self):
        for old, new in [
            ("offset < end", 'print("}"); return offset <= end'),
            ("start + length", "length + start"),
            ("self.start = start", "self.start = -start"),
            ("enum State", "/// A comment.\nenum State"),
            ("import Model", "import Model\nimport Ports"),
            ("private func check() {}", "private func check() {}\n    private func verify() {}"),
        ]:
            self.assertEqual(change(old, new), swift_declarations.Change(), new)

    def test_a_change_to_inlined_code_an_alias_or_an_export_affects_all_importers(self):
        for old, new in [
            ("start + 1", "start + 2"),
            ("start..<end", "start...end"),
            ("Int32", "Int64"),
            ("enum State {", "public func < (a: Span, b: Span) -> Bool { true }\n\nenum State {"),
            ("import Model", "@_exported import Model"),
        ]:
            self.assertTrue(change(old, new).affects_all, new)

    def test_a_change_to_a_layout_a_dispatch_table_or_an_initializer_affects_the_users_of_the_type(self):
        for old, new, name in [
            ("public var start = 0", "public var start = 0\n    private var count = 0", "Span"),
            ("length: Int {", "length: Int8 {", "Span"),
            ("public var end: Int { start + length }", "public var end = 0", "Span"),
            ("case open, closed", "case closed, open", "State"),
            ("func read()", "func read()\n    func skip()", "Reader"),
            ("func first() {}", "private func zeroth() {}\n    func first() {}", "Base"),
            ("Span: Sendable", "Span: Sendable, ~Copyable", "Span"),
            ("enum State {", "extension Span: Hashable {}\n\nenum State {", "Span"),
            ("init(start: Int)", "init(start: Int = 1)", "Span"),
            ("private func check() {}", "public static func < (a: Self, b: Self) -> Bool { true }", "Span"),
        ]:
            self.assertEqual(change(old, new).types, {(name,)}, new)

    def test_a_function_a_computed_property_or_a_new_type_affects_only_the_importers_that_contain_its_name(self):
        new_type = "public struct Gap {\n    let size: Int\n}\n\nextension Gap: Hashable {}\n\nenum State {"
        for old, new, path in [
            ("strictly: Bool = false", "strictly: Bool = true", ("Span", "contains")),
            ("public var end: Int {", "public var end: Int64 {", ("Span", "end")),
            ("limit = 10", "limit = 11", ("Span", "limit")),
            ("enum State {", "package extension Span {\n    func split() {}\n}\n\nenum State {", ("Span", "split")),
            ("enum State {", new_type, ("Gap",)),
        ]:
            self.assertEqual(change(old, new), swift_declarations.Change(public_names={path}), new)

    def test_a_layout_affects_the_types_that_contain_it_but_not_through_a_reference_or_an_array(self):
        source = """
            struct Inner { var size = 0 }
            enum Middle { case some(Inner?) }
            final class Owner { let middle: Middle }
            struct Holder { let owner: Owner }
            struct List { let items: [Inner] }
        """

        def containers(**options):
            found = swift_declarations.containing_types({("Inner",)}, lambda _: [source], **options)
            return {each.path[-1] for each in found}

        self.assertEqual(containers(), {"Inner", "Middle", "Owner"})
        self.assertEqual(containers(follows_references=True), {"Inner", "Middle", "Owner", "Holder"})

    def test_an_internal_function_affects_only_the_tests(self):
        added = change("private func check() {}", "func check() {}")
        self.assertEqual((added.affects_all, added.names(is_testable=False)), (False, set()))
        self.assertEqual(added.names(is_testable=True), {("Span", "check")})

    def test_a_declaration_that_moves_to_another_file_affects_no_importer(self):
        first, keyword, second = SOURCE.partition("enum State")
        self.assertEqual(swift_declarations.compare([SOURCE], [first, keyword + second]), swift_declarations.Change())


PACKAGE = {
    "Package.swift": """// swift-tools-version: 6.3
import PackageDescription
let package = Package(name: "example", targets: [
    .target(name: "Low"), .executableTarget(name: "tool", dependencies: ["Low"]),
])
""",
    "Sources/Low/Pair.swift": """public struct Pair {
    public var second = 2
    public init() {}
    public func sum(plus extra: Int = 10) -> Int { second + extra }
}
""",
    "Sources/Low/Objects.swift": """public final class Outer {
    public let inner = Inner()
    public init() {}
}
public final class Inner {
    var hidden = Hidden()
    public var last = 7
}
struct Hidden {
    var value = 1
}
public struct Unused {
    var value = 2
}
""",
    "Sources/tool/main.swift": """import Low
precondition(Outer().inner.last == 7)
print(Pair().second, Pair().sum())
""",
}
SWIFTPM = "swift build -Xswiftc -whole-module-optimization -Xswiftc -num-threads -Xswiftc 1"


class SmallPackage(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for path, text in PACKAGE.items():
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            (self.root / path).write_text(text)

    def run_script(self, *targets):
        command = [sys.executable, os.path.join(ROOT, "Tests/Runner/edit_build.py"), "--swiftpm", SWIFTPM, *targets]
        return subprocess.run(command, cwd=self.root, capture_output=True, text=True, timeout=300)

    def output(self):
        return subprocess.check_output([self.root / ".build/debug/tool"], text=True, timeout=60).strip()

    def edit(self, old, new, file="Pair.swift"):
        source = self.root / "Sources/Low" / file
        self.assertIn(old, source.read_text())
        source.write_text(source.read_text().replace(old, new))

    def build(self):
        """Returns the modules that the edit build has compiled, and the output of the executable."""
        done = self.run_script("tool")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        self.assertNotIn("SwiftPM", done.stdout)
        return re.findall(r"(?m)^Compiling (\w+) took", done.stdout), self.output()

    def test_the_executable_reflects_each_edit_and_only_the_affected_modules_are_compiled(self):
        self.assertIn("SwiftPM builds the targets", self.run_script("tool").stdout)
        self.assertEqual(self.build(), ([], "2 12"))
        self.edit("second + extra", "second * extra")
        self.assertEqual(self.build(), (["Low"], "2 20"))
        (self.root / "Sources/Low/New.swift").write_text("public func unused() {}\n")
        self.assertEqual(self.build(), (["Low"], "2 20"))
        self.edit("Int = 10", "Int = 100")
        self.assertEqual(self.build(), (["Low", "tool"], "2 200"))
        self.edit("var value = 2", "var value = 2, more = 3", "Objects.swift")
        self.assertEqual(self.build(), (["Low"], "2 200"))
        # The executable names neither `Hidden` nor `Inner`, but it contains the offset of `last`.
        self.edit("var value = 1", "var value = 1, more = 3", "Objects.swift")
        self.assertEqual(self.build(), (["Low", "tool"], "2 200"))

        # A failed build must not lose the pending recompilation of the importer.
        self.edit("    public var second", "    var first = 1\n    public var second")
        main = self.root / "Sources/tool/main.swift"
        main.write_text("unknown")
        self.assertIn("cannot find 'unknown' in scope", self.run_script("tool").stderr)
        main.write_text(PACKAGE["Sources/tool/main.swift"])
        self.assertEqual(self.build(), (["tool"], "2 200"))

        # SwiftPM and the edit build can follow each other in any order.
        self.edit("second = 2", "second = 3")
        self.assertEqual((self.run_script().returncode, self.output()), (0, "3 300"))
        self.assertEqual(self.build(), ([], "3 300"))

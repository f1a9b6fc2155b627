"""Tests how the mutants of Tests/Mutants are parsed, matched and applied."""

import contextlib
import io
import os
import pathlib
import sys
import tempfile
import unittest
import unittest.mock

from support.cluster import ROOT

sys.path.append(os.path.join(ROOT, "Tests", "Mutants"))

import mutant_files
import mutants
import release_check
import swift_tokens

HEADERS = "Breaks: The limit is ignored.\nRule: A queue has a limit.\nCaught by: A trap.\n\n"


def mutate(edits, **files):
    return mutant_files.Sources(files).mutate(mutant_files.parse(HEADERS + edits).edits)


class Tokens(unittest.TestCase):
    def texts(self, source):
        return [token.text for token in swift_tokens.tokenize(source)]

    def test_line_comments_and_nested_block_comments_produce_no_tokens(self):
        self.assertEqual(self.texts('a // b "\n/* c /* d */ e */ f +// g\nh / i'), ["a", "f", "+", "h", "/", "i"])

    def test_an_operator_of_several_characters_is_one_token(self):
        self.assertEqual(self.texts("a<=b ?? $0..<c?.d"), ["a", "<=", "b", "??", "$0", "..<", "c", "?", ".", "d"])

    def test_every_kind_of_string_literal_is_one_token(self):
        for literal in (r'"a // \" b"', r'"\\"', r'"\(f(")")) c"', r'#"a " \(b"#', '"""\n a " b\n """', '""'):
            self.assertEqual(self.texts(f"x = {literal} + y"), ["x", "=", literal, "+", "y"])


class Matching(unittest.TestCase):
    def test_an_edit_matches_code_with_other_line_breaks_and_comments(self):
        source = "guard count // entries\n    < /* at most */ limit else { return }"
        self.assertEqual(
            mutate("- count < limit\n+ true", a="let b = 1", b=source), {"b": "guard true else { return }"}
        )

    def test_an_edit_does_not_match_comments_strings_or_parts_of_tokens(self):
        others = '// count < limit\nf("count < limit", recount < limit, count <= limit, count < limits)\n'
        self.assertEqual(mutate("- count < limit\n+ true", a=others + "g(count < limit)"), {"a": others + "g(true)"})

    def test_an_edit_without_a_replacement_deletes_the_code(self):
        self.assertEqual(mutate("- && isOpen", a="if isReady && isOpen {}"), {"a": "if isReady  {}"})

    def test_several_edits_apply_to_the_unchanged_text_of_each_file(self):
        edits = "- first()\n+ second()\n+ more()\n\n- second()\n+ done()\n\n- third()\n+ first()"
        self.assertEqual(
            mutate(edits, a="first()\nsecond()", b="third()"), {"a": "second()\nmore()\ndone()", "b": "first()"}
        )

    def test_overlapping_edits_are_rejected(self):
        with self.assertRaisesRegex(mutant_files.InvalidMutant, "Two edits overlap"):
            mutate("- a + b\n+ a\n\n- b + c\n+ c", a="a + b + c")

    def test_an_ambiguous_edit_is_rejected_with_its_matches(self):
        with self.assertRaisesRegex(mutant_files.InvalidMutant, r"matches 2 places.*\n  a:1: sync\(\)\n  b:2: sync"):
            mutate("- sync()", a="sync()", b="write()\nsync()")

    def test_a_scope_selects_the_match_in_the_named_function_or_type(self):
        source = """
            protocol Log { func close() }
            extension Store {
                func open() { sync() }
                func close(then: () -> Void = { }) { if isDirty { write() }; sync() }
            }
            struct Cache { func clear() { sync() } }
            """
        for scope, before in (("open", "open() { "), ("close", "write() }; "), ("Cache", "clear() { ")):
            expected = source.replace(before + "sync()", before + "skip()")
            self.assertEqual(mutate(f"In {scope}:\n- sync()\n+ skip()", a=source), {"a": expected})

    def test_a_scope_does_not_extend_from_a_protocol_requirement_to_the_next_body(self):
        with self.assertRaisesRegex(mutant_files.InvalidMutant, "in `close` matches no code"):
            mutate("In close:\n- sync()", a="protocol Log { func close() }\nextension Log { func open() { sync() } }")

    def test_an_edit_without_a_match_is_rejected_with_the_most_similar_code(self):
        files = {"a": "let end = log.start", "b": "open()\nguard log.durableEnd >= commitOffset else { return }"}
        with self.assertRaisesRegex(mutant_files.InvalidMutant, "candidate is:\n  b:2: log.durableEnd >= commitOffset"):
            mutate("- log.syncedEnd >= commitOffset\n+ true", **files)


class Parsing(unittest.TestCase):
    def test_a_header_continues_on_the_next_line(self):
        definition = mutant_files.parse("Seeds: --slow\n" + HEADERS.replace("has a", "has\na") + "- a")
        self.assertEqual((definition.headers["Seeds"], definition.headers["Rule"]), ("--slow", "A queue has a limit."))

    def test_a_malformed_file_is_rejected_with_the_reason(self):
        for text, reason in (
            (HEADERS, "has no edit"),
            (HEADERS.replace("Rule: ", "") + "- a", "'Rule' is missing"),
            (HEADERS.strip() + "\n- a\n\n- b", "not a header"),
            (HEADERS + "- a\nb", "starts with neither"),
            (HEADERS + "+ a", "replaces no code"),
            (HEADERS + "- f(a)\n+ f( a ) // b", "changes nothing"),
        ):
            with self.assertRaisesRegex(mutant_files.InvalidMutant, reason):
                mutant_files.parse(text)


class Check(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(unittest.mock.patch.multiple(mutants, HERE=self.root, CATALOG=self.root / "catalog.md"))
        self.source = self.root / "Sources/IO/Queues/Queue.swift"
        self.source.parent.mkdir(parents=True)
        self.source.write_text("guard count < limit else { return }")
        (self.root / "1-no-limit.mutant").write_text("Seeds: --slow\n" + HEADERS + "- count < limit\n+ true\n")
        with unittest.mock.patch.dict(os.environ, MARTLET_REGENERATE="1"):
            self.assertEqual(self.check(), (0, ""))

    def check(self):
        with contextlib.redirect_stdout(io.StringIO()) as output:
            return mutants.check(mutants.load_all(self.root)), output.getvalue()

    def assert_fails(self, message):
        status, output = self.check()
        self.assertEqual(status, 1)
        self.assertRegex(output, message)

    def test_a_mutant_follows_its_code_into_another_module(self):
        moved = self.root / "Sources/Core/Model/Limits/Queue+Limit.swift"
        moved.parent.mkdir(parents=True)
        self.source.rename(moved)
        (mutant,) = mutants.load_all(self.root)
        self.assertEqual((mutant.modules, mutant.kind), ([pathlib.Path("Sources/Core/Model")], ["--slow"]))
        self.assertEqual(self.check(), (0, ""))

    def test_the_check_fails_after_the_code_of_a_mutant_has_changed(self):
        self.source.write_text("guard count <= limit else { return }")
        self.assert_fails(r"1-no-limit.mutant: .* matches no code.*\n.*Queue.swift:1: count <= limit")

    def test_the_check_fails_if_the_catalog_lacks_a_mutant(self):
        (self.root / "2-never.mutant").write_text(HEADERS + "- count < limit\n+ false\n")
        self.assert_fails("catalog.md is out of date")

    def test_the_check_fails_for_a_mutant_in_another_format(self):
        (self.root / "2-never.patch").write_text(HEADERS)
        self.assert_fails("2-never.patch would never run")


class SwarmSeeds(unittest.TestCase):
    """A script stands in for the simulator. It records its arguments, and fails at the 250th swarm seed."""

    SIMULATOR = f"""#!{sys.executable}
import sys
print(*sys.argv[1:], file=open(sys.argv[0] + ".calls", "a"))
first, last = map(int, sys.argv[-1].split("-"))
for seed in range(first, last + 1):
    if seed == {release_check.FIRST_SEED + 249}:
        sys.exit(print(f"seed {{seed}}: FAILED\\nlogsMatch") or 1)
    print(f"seed {{seed}}: ok")
"""

    def test_a_mutant_runs_the_seeds_of_the_release_check_without_its_own_kind_of_seed(self):
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(unittest.mock.patch.multiple(mutants, WORK=root, TREE=root, FOUND=root / "found.json"))
        (root / "1-no-limit.mutant").write_text("Seeds: --slow\n" + HEADERS + "- count < limit\n+ true\n")
        mutant, notes = mutants.Mutant(root / "1-no-limit.mutant"), mutants.ResultCache(is_fresh=True)
        mutant.load(mutant_files.Sources({"Queue.swift": "guard count < limit else { return }"}))
        # A result for the mutant's own kind of seed must not count.
        mutant.seed = 7
        notes.keep(mutant)
        mutant.binary = root / "simulate"
        mutant.binary.write_text(self.SIMULATOR)
        mutant.binary.chmod(0o755)
        mutant.use_swarm_seeds()
        notes.restore(mutant)
        first = release_check.FIRST_SEED
        mutants.run_seeds(mutant, first + 999, [], notes, mutants.Clock(None, 1))
        self.assertEqual((mutant.seed, mutant.rule), (first + 249, "logsMatch"))
        calls = [f"--until-failure {start}-{start + 199}" for start in (first, first + 200)]
        self.assertEqual((root / "simulate.calls").read_text().splitlines(), calls)


class Repository(unittest.TestCase):
    def test_every_mutant_matches_the_current_sources(self):
        loaded = mutants.load_all(pathlib.Path(ROOT))
        self.assertGreater(len(loaded), 100)
        self.assertEqual(mutants.problems(loaded), [])

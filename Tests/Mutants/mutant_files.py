"""Reads `.mutant` files, and finds and replaces the code that they name. README.md describes the format."""

import difflib
import functools
import re
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

import swift_tokens

REQUIRED_HEADERS = ("Breaks", "Rule", "Caught by")
HEADER = re.compile(r"(Breaks|Rule|Caught by|Seeds|Tests): (.+)")
SCOPE = re.compile(r"In (\w+):")
SPACE_AND_COMMENTS = r"(?:\s|//.*\n|/\*(?s:.*?)\*/)*"
# The number of files that are searched for similar code, and the number of ambiguous matches that an error lists.
CANDIDATE_FILES_MAX = 20
LISTED_MATCHES_MAX = 5


class InvalidMutant(Exception):
    """A mutant's file is malformed, or an edit does not match exactly one place in the sources."""


@dataclass
class Edit:
    """The replacement of the code `old` by `new`, optionally only within the function or type named `scope`."""

    old: str
    new: str
    scope: str | None = None

    @property
    def tokens(self):
        return [token.text for token in swift_tokens.tokenize(self.old)]


@dataclass
class Definition:
    """The contents of a `.mutant` file."""

    headers: dict[str, str] = field(default_factory=dict)
    edits: list[Edit] = field(default_factory=list)


def parse(text):
    """Returns the `Definition` in the text of a `.mutant` file, or raises `InvalidMutant`."""
    head, *paragraphs = re.split(r"\n\s*\n", text.strip())
    definition = Definition(parse_headers(head), [parse_edit(paragraph) for paragraph in paragraphs])
    if not definition.edits:
        raise InvalidMutant("The file has no edit. Add an edit after the headers and an empty line.")
    return definition


def parse_headers(head):
    headers, name = {}, None
    for line in head.splitlines():
        if header := HEADER.fullmatch(line):
            name = header[1]
            headers[name] = header[2]
        elif name and not line.startswith(("- ", "+ ")):
            headers[name] += " " + line
        else:
            raise InvalidMutant(f"This line is not a header. Put an empty line before each edit: {line}")
    for name in REQUIRED_HEADERS:
        if name not in headers:
            raise InvalidMutant(f"The header '{name}' is missing.")
    return headers


def parse_edit(paragraph):
    lines = paragraph.splitlines()
    scope = SCOPE.fullmatch(lines[0])
    code = {"-": [], "+": []}
    for line in lines[1:] if scope else lines:
        if line[:2] not in ("- ", "+ "):
            raise InvalidMutant(f"This line of an edit starts with neither '- ' nor '+ ': {line}")
        code[line[0]].append(line[2:])
    edit = Edit("\n".join(code["-"]), "\n".join(code["+"]), scope[1] if scope else None)
    if not edit.tokens:
        raise InvalidMutant("An edit replaces no code. To insert a statement, replace an adjacent statement with both.")
    if edit.tokens == [token.text for token in swift_tokens.tokenize(edit.new)]:
        raise InvalidMutant(f"This edit changes nothing: {edit.old}")
    return edit


class SourceFile:
    """A Swift file, which is tokenized on first use. `path` is relative to the root of the repository."""

    def __init__(self, path, text):
        self.path = path
        self.text = text

    @functools.cached_property
    def tokens(self):
        return list(swift_tokens.tokenize(self.text))

    @functools.cached_property
    def token_texts(self):
        return [token.text for token in self.tokens]

    def match(self, index, count):
        """Returns the `Match` that covers up to `count` tokens from `index`."""
        covered = self.tokens[index : index + count]
        return Match(self, covered[0].start, covered[-1].end)

    def find(self, wanted, scope):
        """Returns the matches of the token texts `wanted`, within the bodies of `scope` unless `scope` is None."""
        texts = self.token_texts
        matches = [
            self.match(index, len(wanted))
            for index, text in enumerate(texts)
            if text == wanted[0] and texts[index : index + len(wanted)] == wanted
        ]
        if scope is None or not matches:
            return matches
        bodies = list(swift_tokens.bodies(self.tokens, scope))
        return [match for match in matches if any(match.start in body for body in bodies)]


class Match(NamedTuple):
    """A range of characters in a source file."""

    file: SourceFile
    start: int
    end: int

    def __str__(self):
        line = self.file.text.count("\n", 0, self.start) + 1
        return f"{self.file.path}:{line}: {' '.join(self.file.text[self.start : self.end].split())}"


class Sources:
    """The Swift files in which edits are searched, given as a dictionary from path to text."""

    def __init__(self, texts):
        self.files = [SourceFile(path, text) for path, text in sorted(texts.items())]

    @classmethod
    def read(cls, root):
        return cls({path.relative_to(root): path.read_text() for path in Path(root, "Sources").rglob("*.swift")})

    def find(self, edit):
        """Returns all matches of an edit. Two cheap text searches select the files that are worth tokenizing."""
        wanted, files = edit.tokens, self.files
        # Long texts are usually rare, so they exclude most files first.
        for text in sorted({*wanted, edit.scope or ""}, key=len, reverse=True):
            files = [file for file in files if text in file.text]
        in_sequence = re.compile(SPACE_AND_COMMENTS.join(map(re.escape, wanted)))
        return [match for file in files if in_sequence.search(file.text) for match in file.find(wanted, edit.scope)]

    def locate(self, edit):
        """Returns the only match of an edit, or raises `InvalidMutant` with the candidates."""
        matches = self.find(edit)
        if len(matches) == 1:
            return matches[0]
        subject = f"`{' '.join(edit.old.split())}`" + (f" in `{edit.scope}`" if edit.scope else "")
        if matches:
            listed = "".join(f"\n  {match}" for match in matches[:LISTED_MATCHES_MAX])
            raise InvalidMutant(
                f"{subject} matches {len(matches)} places. Extend the code, or add a line 'In FUNCTION:'.{listed}"
            )
        nearest = self.nearest(edit.tokens)
        hint = f" The nearest candidate is:\n  {nearest}" if nearest else ""
        raise InvalidMutant(f"{subject} matches no code. Introduce the same bug in the new code.{hint}")

    def nearest(self, wanted):
        """Returns the code that is most similar to the token texts `wanted`, or None if no file has any of them."""
        scores = dict.fromkeys(self.files, 0)
        for text in set(wanted):
            containing = [file for file in self.files if text in file.text]
            # A rare token identifies a file better than a common token.
            for file in containing:
                scores[file] += 1 / len(containing)
        matcher = difflib.SequenceMatcher(b=wanted, autojunk=False)
        best, best_ratio = None, 0
        for file in sorted(scores, key=scores.get, reverse=True)[:CANDIDATE_FILES_MAX]:
            for index in range(len(file.tokens)):
                matcher.set_seq1(file.token_texts[index : index + len(wanted)])
                if matcher.quick_ratio() > best_ratio and matcher.ratio() > best_ratio:
                    best, best_ratio = file.match(index, len(wanted)), matcher.ratio()
        return best

    def mutate(self, edits):
        """Returns the new text of each file that the edits change, by path. All edits match the unchanged sources."""
        located = sorted(((self.locate(edit), edit) for edit in edits), key=lambda pair: pair[0].start, reverse=True)
        texts, unchanged_end = {}, {}
        for match, edit in located:
            path = match.file.path
            if match.end > unchanged_end.get(path, match.end):
                raise InvalidMutant(f"Two edits overlap. Combine them into one edit.\n  {match}")
            text = texts.get(path, match.file.text)
            texts[path] = text[: match.start] + edit.new + text[match.end :]
            unchanged_end[path] = match.start
        return texts

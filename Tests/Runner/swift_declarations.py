"""Compares two versions of a module's source files, and decides which importers of the module must be recompiled.

An importer's object file contains the layouts of the types that it uses, copies of inlinable code, and calls of
functions. The comparison is lexical. A change that belongs to no type and to no name affects all importers.
"""

import collections
import dataclasses
import functools
import itertools
from typing import NamedTuple

from swift_tokens import NESTING, tokenize

TYPES = {"struct", "class", "enum", "actor", "protocol"}
KEYWORDS = {*TYPES, "extension", "func", "init", "deinit", "subscript", "var", "let", "case", "typealias", "import"}
KEYWORDS |= {"associatedtype", "operator", "precedencegroup", "#"}
ACCESS = {"private": "private", "fileprivate": "private", "internal": "internal"}
ACCESS |= {"package": "public", "public": "public", "open": "public"}
MODIFIERS = {*ACCESS, "@", "static", "final", "override", "required", "convenience", "lazy", "weak", "unowned"}
MODIFIERS |= {"mutating", "nonmutating", "consuming", "borrowing", "nonisolated", "indirect", "prefix", "postfix"}
# A line that follows one of these tokens continues a declaration, even if the line starts with an attribute.
CONTINUATIONS = {":", "=", "->", ","}
INLINING_ATTRIBUTES = {"inlinable", "inline", "_transparent", "_alwaysEmitIntoClient"}
# The compiler calls these functions for expressions that do not contain their names.
IMPLICITLY_CALLED = {"callAsFunction", "appendInterpolation", "appendLiteral", "makeIterator", "next"}


class Declaration(NamedTuple):
    """The part of a declaration that importers depend on."""

    # The names of the enclosing types, and then the declaration's own name.
    path: tuple
    # "type", "alias", "conformance", "inlined", "unnamed" or "named".
    kind: str
    # "private", "internal" or "public". Package access counts as public.
    access: str
    tokens: tuple


@dataclasses.dataclass
class Change:
    """The effect of an edit on the importers of a module."""

    affects_all: bool = False
    # The paths of the types whose layout, conformances, initializers or operators have changed.
    types: set = dataclasses.field(default_factory=set)
    # The paths of the other new, changed or removed declarations, which an importer can use only by name.
    public_names: set = dataclasses.field(default_factory=set)
    internal_names: set = dataclasses.field(default_factory=set)

    def names(self, is_testable):
        return self.public_names | self.internal_names if is_testable else self.public_names


class Word(NamedTuple):
    text: str
    starts_line: bool


def words_of(source):
    words, end = [], 0
    for token in tokenize(source):
        words.append(Word(token.text, not words or "\n" in source[end : token.start]))
        end = token.end
    return words


def outermost(words):
    """Yields the index and the text of the words that no bracket encloses, including the opening brackets."""
    depth = 0
    for index, word in enumerate(words):
        if depth == 0:
            yield index, word.text
        depth += NESTING.get(word.text, 0)


def members(words):
    """Splits the words of a file or of a type's body into declarations. Yields the words and the keyword's index."""
    start, keyword = 0, None
    for index, text in outermost(words):
        begins = (text in KEYWORDS or text in MODIFIERS) and words[index - 1].text not in CONTINUATIONS
        if keyword is not None and begins and words[index].starts_line:
            yield words[start:index], keyword - start
            start, keyword = index, None
        if text in KEYWORDS and (keyword is None or keyword == index - 1 and words[keyword].text == "class"):
            keyword = index
    if words[start:]:
        yield words[start:], 0 if keyword is None else keyword - start


class Member:
    """The words of one declaration, divided into modifiers, keyword, header and body."""

    def __init__(self, words, keyword, default_access):
        self.tokens = tuple(word.text for word in words)
        self.keyword, self.modifiers = self.tokens[keyword], set(self.tokens[:keyword])
        self.name = "".join(self.tokens[keyword + 1 : keyword + 2])
        # A modifier such as `private(set)` does not restrict the getter.
        stated = [
            ACCESS[text] for i, text in enumerate(self.tokens[:keyword]) if text in ACCESS and self.tokens[i + 1] != "("
        ]
        self.access = stated[0] if stated else default_access
        outer = [(index, text) for index, text in outermost(words) if index > keyword]
        brace = next((index for index, text in outer if text == "{"), len(words))
        self.header, self.body = self.tokens[:brace], words[brace + 1 : -1]
        self.signature = [text for index, text in outer if index < brace]

    def is_stored(self):
        if self.keyword not in ("var", "let"):
            return False
        return not self.body or "=" in self.signature or any(word.text in ("didSet", "willSet") for word in self.body)

    def is_inlined(self):
        """Returns true if importers depend on the body, which also determines an opaque result type."""
        return (
            "some" in self.signature
            or "_transparent" in self.tokens
            or not INLINING_ATTRIBUTES.isdisjoint(self.modifiers)
        )

    def interface(self):
        return self.tokens if self.is_stored() or self.is_inlined() else self.header + self.accessors()

    def accessors(self):
        texts = (text for _, text in outermost(self.body)) if self.keyword in ("var", "subscript") else ()
        return tuple(
            text for text in texts if text in ("get", "set", "_read", "_modify", "inlinable", "throws", "async")
        )


def declarations_of_type(member, path):
    """Yields the declaration of a type, which contains its layout, and the declarations of its other members."""
    if member.keyword == "protocol":
        yield Declaration(path, "type", member.access, member.tokens)
        return
    # Every method of a class that is not final has a slot in the class's dispatch table.
    has_dispatch_table = member.keyword == "class" and "final" not in member.modifiers
    layout = list(member.header)
    for nested in (Member(words, keyword, "internal") for words, keyword in members(member.body)):
        if nested.keyword in ("case", "deinit", "#") or nested.is_stored() and "static" not in nested.modifiers:
            layout += nested.tokens if nested.keyword != "deinit" else nested.header
            continue
        if has_dispatch_table:
            layout += nested.header
        yield from declarations_of(nested, path)
    yield Declaration(path, "type", member.access, tuple(layout))


def declarations_of_extension(member):
    subject = []
    for text in member.signature:
        if text in (":", "where"):
            break
        subject += [text] * (text != ".")
    path = tuple(subject)
    if ":" in member.signature[: (member.signature + ["where"]).index("where")]:
        yield Declaration(path, "conformance", "public", member.header)
    for words, keyword in members(member.body):
        for declaration in declarations_of(Member(words, keyword, member.access), path):
            # The constraints of the extension are a part of each member's signature.
            constraints = tuple(member.signature[(member.signature + ["where"]).index("where") :])
            yield declaration._replace(tokens=constraints + declaration.tokens)


def declarations_of(member, scope):
    path = (*scope, member.name)
    if member.keyword in TYPES:
        yield from declarations_of_type(member, path)
    elif member.keyword == "extension":
        yield from declarations_of_extension(member)
    elif member.keyword == "typealias":
        yield Declaration(path, "alias", member.access, member.tokens)
    elif (
        member.keyword in ("func", "var", "let") and member.name.isidentifier() and member.name not in IMPLICITLY_CALLED
    ):
        yield Declaration(path, "inlined" if member.is_inlined() else "named", member.access, member.interface())
    elif member.keyword != "import":
        access = member.access if member.keyword in ("func", "init", "subscript") else "public"
        yield Declaration(path, "unnamed", access, member.interface())
    elif "_exported" in member.modifiers:
        yield Declaration(path, "unnamed", "public", member.tokens)


def declarations(sources):
    """Returns the multiset of the declarations in the given source texts."""
    top_level = (
        Member(words, keyword, "internal") for source in sources for words, keyword in members(words_of(source))
    )
    return collections.Counter(each for member in top_level for each in declarations_of(member, ()))


def compare(old_sources, new_sources):
    """Returns the `Change` between two lists of source texts. The lists can omit the files that are in both."""
    old, new = declarations(old_sources), declarations(new_sources)
    removed, added = old - new, new - old
    old_types = {each.path for each in old if each.kind in ("type", "alias")}
    new_types = {each.path for each in added if each.kind in ("type", "alias")} - old_types
    change = Change()
    for declaration in [*removed, *added]:
        path, kind = declaration.path, declaration.kind
        # No importer has been compiled against a new type, so only the type's name matters.
        if new_type := next((path[:n] for n in range(1, len(path) + 1) if path[:n] in new_types), None):
            if kind not in ("type", "alias") or path != new_type:
                continue
        elif kind == "alias" or kind == "inlined" and declaration in removed:
            change.affects_all = True
        elif kind in ("type", "conformance"):
            # Even a private type can be a part of the layout of a public type.
            change.types.add(path)
            continue
        elif kind == "unnamed" and declaration.access != "private":
            is_inlined = not INLINING_ATTRIBUTES.isdisjoint(declaration.tokens)
            change.affects_all |= is_inlined or len(path) == 1
            change.types.update([path[:-1]] if len(path) > 1 else [])
            continue
        if declaration.access != "private":
            (change.public_names if declaration.access == "public" else change.internal_names).add(path)
    return change


def refers_to(declaration, path):
    """Returns true if the tokens of a declaration can refer to the type with the given path."""
    # The size of an array, a dictionary or a set does not depend on the type of its elements.
    depths = itertools.accumulate({"[": 1, "]": -1}.get(text, 0) for text in declaration.tokens)
    if (path[-1], 0) not in zip(declaration.tokens, depths):
        return False
    return len(path) == 1 or path[-2] in declaration.tokens or path[-2] in declaration.path


def is_class(declaration):
    return next(text for text in declaration.tokens if text in {*TYPES, "typealias"}) in ("class", "actor")


@functools.cache
def type_declarations(source):
    return [each for each in declarations([source]) if each.kind in ("type", "alias")]


def containing_types(changed, mentions, follows_references=False):
    """Returns the declarations of the types in `changed`, and of all types whose layout can depend on those types.

    `mentions` returns the sources that contain a name. Unless `follows_references` is true, the search ends at a
    class, because the size of a reference does not depend on the layout of the class.
    """
    found, pending = set(), set(changed)
    while pending:
        path = pending.pop()
        candidates = [each for source in mentions(path[-1]) for each in type_declarations(source)]
        found.update(own := [each for each in candidates if each.path == path])
        if follows_references or not own or not all(map(is_class, own)):
            containers = {each for each in candidates if refers_to(each, path)} - found
            found |= containers
            pending |= {each.path for each in containers}
    return found


def visible_properties(declaration, is_testable):
    """Yields the names of the stored properties of a type that an importer can access."""
    visible = {"public", "package", "open"}
    is_visible = is_testable
    for previous, text in itertools.pairwise(declaration.tokens[declaration.tokens.index(declaration.path[-1]) :]):
        if previous in ("var", "let"):
            yield from [text] * (is_visible and text.isidentifier())
            is_visible = is_testable
        is_visible |= text in visible

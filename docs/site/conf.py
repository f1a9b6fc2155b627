"""The Sphinx configuration of the documentation site, which `make docs` builds from the repository's Markdown files.

The pages are written to be read in the repository. This file adapts them to a site: the tables of docs/README.md become
the navigation, and links to source files point to the repository whose address is in MARTLET_SOURCE_URL.
"""

import os
import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SOURCE_URL = os.environ.get("MARTLET_SOURCE_URL", "").rstrip("/")
# Matches a link with a relative target. The link's text may be an image.
LINK = re.compile(r"(?<!!)\[(?P<text>(?:[^\[\]]|\[[^\]]*\])*)\]\((?![a-z]+:|#)(?P<path>[^)#\s]+)(?P<anchor>#[^)]*)?\)")
CODE_BLOCK = re.compile(r"(?ms)(^ *```.*?^ *```$)")

project = html_title = "Martlet"
extensions = ["myst_parser", "sphinxcontrib.mermaid"]
root_doc = "README"
include_patterns = ["README.md", "docs/**.md"]
exclude_patterns = ["**/.build", "docs/site"]
myst_heading_anchors = 4
myst_fence_as_directive = ["mermaid"]
# Many code blocks contain placeholders or excerpts, which the highlighter cannot parse.
suppress_warnings = ["misc.highlighting_failure"]
html_theme = "furo"
html_show_copyright = html_copy_source = html_use_index = False
html_extra_path = ["index.html"]
html_search_scorer = str(Path(__file__).with_name("search-scorer.js"))


def page_of(path):
    """Returns the Markdown file that the site shows for a file or folder, or None if the site has no such page."""
    page = path / "README.md" if path.is_dir() else path
    is_included = page == ROOT / "README.md" or page.is_relative_to(ROOT / "docs")
    return page if is_included and page.suffix == ".md" and page.exists() else None


def adapt_link(link, folder):
    target, anchor = (folder / link["path"]).resolve(), link["anchor"] or ""
    if page := page_of(target):
        return f"[{link['text']}]({os.path.relpath(page, folder)}{anchor})"
    if SOURCE_URL:
        return f"[{link['text']}]({SOURCE_URL}/{target.relative_to(ROOT)}{anchor})"
    return link["text"]


def table_of_contents(pages, caption=None):
    entries = [f"/{page.relative_to(ROOT).with_suffix('')}" for page in pages]
    return "\n".join(["", "```{toctree}", ":hidden:", *[f":caption: {caption}"] * bool(caption), *entries, "```", ""])


def sections_of_the_index():
    """Returns the pages that each section of docs/README.md lists. A page belongs to the first section that lists it."""
    sections, listed = {}, set()
    for section in (ROOT / "docs/README.md").read_text().split("\n## ")[1:]:
        linked = (page_of((ROOT / "docs" / link["path"]).resolve()) for link in LINK.finditer(section))
        pages = [page for page in dict.fromkeys(linked) if page and page not in listed]
        sections[section.splitlines()[0]] = pages
        listed.update(pages)
    return sections


def adapt_page(app, name, source):
    file = ROOT / f"{name}.md"
    parts = CODE_BLOCK.split(source[0])
    parts[::2] = [LINK.sub(lambda link: adapt_link(link, file.parent), prose) for prose in parts[::2]]
    sections = sections_of_the_index()
    if name == root_doc:
        parts += [table_of_contents(pages, caption) for caption, pages in sections.items()]
    elif not any(file in pages for pages in sections.values()):
        # The reader reaches this page through links and through the search, but not through the navigation.
        parts.insert(0, "---\norphan: true\n---\n")
    source[0] = "".join(parts)


def setup(app):
    app.connect("source-read", adapt_page)

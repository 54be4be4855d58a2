"""Prints the site's menu as TOML, with the groups and the order of the manual's index."""
import json
import pathlib
import re
import sys

docs = pathlib.Path(sys.argv[1])
unlisted = {page.relative_to(docs).as_posix() for page in docs.rglob("*.md")} - {"README.md"}
pages = ["README.md"]
groups = {"Start": pages}

for line in (docs / "README.md").read_text(encoding="utf-8").splitlines():
    if title := re.fullmatch(r"\| (.+) \| \||## (.+)", line):
        pages = groups.setdefault(title[1] or title[2], [])
    for page in re.findall(r"\]\(([^)#]+)", line):
        if page in unlisted:
            unlisted.remove(page)
            pages.append(page)

# The decision records have their own index, and form a submenu of the last group.
if missing := sorted(page for page in unlisted if not page.startswith("adr/")):
    sys.exit(f"docs/README.md must link to {', '.join(missing)}")
pages.remove("adr/README.md")
pages.append({"Decision records": ["adr/README.md", *sorted(unlisted)]})

print(json.dumps([{title: group} for title, group in groups.items()], separators=(", ", " = "))[1:-1])

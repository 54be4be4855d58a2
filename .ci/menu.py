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
    if title := re.fullmatch(r"## (.+)", line):
        pages = groups.setdefault(title[1], [])
    for page in re.findall(r"\]\(([^)#]+)", line):
        if page in unlisted:
            unlisted.remove(page)
            pages.append(page)

# The folders for maintainers have their own indexes, and form submenus of the last group.
folders = {"internals/": "Internals", "adr/": "Decision records"}
if missing := sorted(page for page in unlisted if not page.startswith(tuple(folders))):
    sys.exit(f"docs/README.md must link to {', '.join(missing)}")
for folder, title in folders.items():
    index = folder + "README.md"
    pages.remove(index)
    pages.append({title: [index, *sorted(page for page in unlisted if page.startswith(folder))]})

print(json.dumps([{title: group} for title, group in groups.items()], separators=(", ", " = "))[1:-1])

"""Generated Markdown in the style of a model, and what markdown-it makes of it."""

import json
import random
import re
import subprocess
from pathlib import Path

from kit import npm

WORDS = ["the", "order", "refund", "is", "on its way", "Größe", "注文", "42 EUR", "Note:", "(net)", '"yes"', "✅", "🚀"]
TRAPS = [
    *(
        "10*$5",
        "price*(1+tax)",
        "a***@example.com",
        "f(*args, **kwargs)",
        "2 * 3",
        "*.py",
        "src/**/*.ts",
        "a*b",
        "free*",
    ),
    *("snake_case_name", "__init__", "_private", "~5", "a[0]", "[1]", "x < y", "R&D", "<b>", r"C:\temp", r"\*", "#7"),
    *("`a_b * c`", "`**`", "`` `a` ``", "[the *terms*](https://shop.example/a_(b))", "<http://a.example/>"),
]
CODE = ["def f(*args):", "    return a * b", "\tgo build", "\t\tx\ty", "", "# a comment", "- a: **b**", "> 1 | 2"]


class Writer(random.Random):
    """Its blocks are lists of lines. Like a model, it is careless about blank lines and indentation."""

    def answer(self) -> str:
        lines = self.blocks(0, self.randint(1, 5))
        if self.random() < 0.2:
            lines = [re.sub("^(    )+", lambda spaces: "\t" * (len(spaces[0]) // 4), line) for line in lines]
        # Some answers are still being written.
        return "\n".join(lines[: self.choice([None, None, self.randint(1, len(lines))])]) + "\n"

    def blocks(self, depth: int, count: int) -> list[str]:
        lines = []
        for _ in range(count):
            nested = [lambda: self.items(depth + 1)] * 3 + [lambda: self.quote(depth + 1)] if depth < 3 else []
            lines += self.choice([self.paragraph, self.paragraph, self.heading, self.code, self.table, *nested])()
            lines += self.choice([[""], [""], []])
        return lines

    def phrase(self, depth: int = 0) -> str:
        return " ".join(self.word(depth) for _ in range(self.randint(1, 4 - depth)))

    def word(self, depth: int) -> str:
        if depth < 2 and self.random() < 0.3:
            mark = self.choice(["**", "**", "*", "_", "__", "***", "~~"])
            word = mark + self.phrase(depth + 1) + mark + self.choice(["", "", ":", ",", ".", "s"])
            # The console keeps longer runs on purpose.
            if not re.search(r"\*{4}|_{4}|~{3}", word):
                return word
        return self.choice(self.choice([WORDS, WORDS, TRAPS]))

    def paragraph(self) -> list[str]:
        return [self.phrase() + self.choice(["", ".", ":", "  "]) for _ in range(self.randint(1, 2))]

    def heading(self) -> list[str]:
        return [self.choice(["---", "* * *", *(f"{'#' * level} {self.phrase()}" for level in (1, 2, 3))])]

    def code(self) -> list[str]:
        lines, fence = self.choices(CODE, k=3), self.choice(["```", "```", "````", "~~~", None])
        return [fence + self.choice(["", "python"]), *lines, fence] if fence else ["", *(f"    {one}" for one in lines)]

    def table(self) -> list[str]:
        width, form = self.randint(2, 4), self.choice(["| {} |", "|{}|", "{}"])
        rows = [[self.phrase(1).replace(" * ", r" \| ") for _ in range(width)] for _ in range(self.randint(1, 3))]
        rows.insert(1, self.choices(["---", ":--", "--:", ":-:"], k=width))
        return [*(form.format(" | ".join(row)) for row in rows), ""]

    def quote(self, depth: int) -> list[str]:
        return [f"> {line}" for line in self.blocks(depth, self.randint(1, 2))]

    def items(self, depth: int) -> list[str]:
        form = self.choice(["- ", "* ", "+ ", "*   ", "-\t" if depth == 1 else "- ", "{}. ", "{}.  ", "{}) "])
        first, lines = self.choice([1, 1, 9]), []
        for number in range(first, first + self.randint(1, 3)):
            # No item needs more than four spaces: markdown-it departs from CommonMark where four are too few.
            mark = form.format(number)[:4]
            width = len(mark.expandtabs(4))
            indent = " " * self.choice([width, width, 2, 4] if depth == 1 and width < 4 else [width])
            inside = self.choice([[], [""]]) + self.blocks(depth, self.randint(0, 1))
            lines += [mark + self.phrase(), *(line and indent + line for line in inside)]
        return lines


def markdown_it(texts: list[str]) -> list[str]:
    """Returns the HTML of each text. As in the console, the items of all lists have paragraphs and numbers."""
    script = """
        import { json } from 'node:stream/consumers'
        import MarkdownIt from 'markdown-it'
        const parser = new MarkdownIt()
        parser.core.ruler.push('items', ({ tokens }) => tokens.forEach((token) => {
          token.hidden = false
          if (token.type === 'list_item_open' && token.info) token.attrSet('value', token.info)
        }))
        console.log(JSON.stringify((await json(process.stdin)).map((text) => parser.render(text))))"""
    command, folder = ["node", "--input-type=module", "--eval", script], npm.installed(Path(__file__).parent)
    return json.loads(subprocess.check_output(command, input=json.dumps(texts).encode(), cwd=folder))


SPELLINGS = {
    r"<pre><code[^>]*>((?s:.*?))\n?</code></pre>": r"<pre>\1</pre>",
    r' (title|target|rel|tabindex|start)="[^"]*"| style="text-align:left"|</?(div|tbody|br)\b[^>]*>': "",
    r'style="text-align:': 'data-align="',
    r'<h3 data-level="(\d)">((?s:.*?))</h3>': r"<h\1>\2</h\1>",
    r"<(/?)s>": r"<\1del>",
    r"&quot;": '"',
    # White space counts in blocks of code. Elsewhere it only parts words.
    r"\s*(<pre>(?s:.*?)</pre>|</?(?:p|h\w|[uo]l|li|blockquote|t\w+)\b[^>]*>)\s*|\s+": r"\1 ",
}


def comparable(html: str) -> str:
    """Removes the differences in how the two renderers spell the same elements."""
    for pattern, replacement in SPELLINGS.items():
        html = re.sub(pattern, replacement, html)
    return html

"""Tells from its text whether SQL changes rows. What a function or a procedure of the database does is not seen."""

import re

# Comments, strings and quoted names. One that is not closed takes the rest, so that no text is read twice.
_QUOTED = re.compile(
    r"""--[^\n]*|/\*.*?(?:\*/|\Z)|\be'(?:[^'\\]|\\.)*'?|'[^']*'?|"[^"]*"?|\$(\w*)\$.*?(?:\$\1\$|\Z)""", re.I | re.S
)
# A statement begins the text, follows another, or stands in or behind a WITH.
_WRITE = re.compile(
    r"(?:^|[;()])\s*(?:(?:insert|replace|merge)\s+(?:or\s+\w+\s+)?into\b|delete\s+from\b|(?:update|truncate)\s+\w"
    r"|copy\s+\w[\w.\s]*(?:\([^()]*\)\s*)?\bfrom\b)",
    re.I,
)


def is_write(statement: str) -> bool:
    """Whether any statement in the text inserts, updates or deletes rows."""
    return bool(_WRITE.search(_QUOTED.sub(lambda found: " " if found[0][0] in "-/" else " x ", statement)))

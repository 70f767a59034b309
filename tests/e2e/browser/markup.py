"""Markup that a test puts into a field, and that a page must show as text."""

from kit.browser import Browser


def markup(field: str) -> str:
    """Returns markup that names its field."""
    return f"'><img src=x onerror=alert(1) id=planted>{field}"


def see_as_text(browser: Browser, fields: str) -> None:
    """Waits until the page shows the markup of these fields, which spaces separate, and checks that it is only text."""
    for field in fields.split():
        browser.see("body", markup(field))
    assert browser.each("#planted") == []

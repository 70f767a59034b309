"""Instances of SQLModel's classes with `table=True`. Those validate nothing, so JSON leaves strings in their fields."""

from typing import Any

from pydantic import BaseModel

from .shapes import Layout, Path
from .values import parts

_DEEPEST = 100


def is_table(cls: object) -> bool:
    """Whether the instances of a class are such rows."""
    return isinstance(cls, type) and issubclass(cls, BaseModel) and bool(cls.model_config.get("table"))


def occur_in(layout: Layout) -> bool:
    """Whether a type has such a class anywhere."""
    return any(is_table(record.cls) for record in layout.records)


def is_row(value: object) -> bool:
    """Whether the value is such a row."""
    return is_table(type(value))


def columns(row: BaseModel) -> dict[str, Any]:
    """The fields that a row has loaded, without its session and its relationships."""
    return {name: one for name, one in vars(row).items() if name in type(row).model_fields}


def problem(value: Any, back: Any) -> str | None:
    """What to say of a row that is not what was read for it, with advice."""
    if not is_row(value):
        return None
    if any(name in value.__class__.model_fields for name in value._sa_instance_state.expired_attributes):
        return "is a row whose fields a commit has expired, so they are missing; call session.refresh(row) first"
    if back.__class__ is value.__class__ and columns(back) != columns(value):
        return (
            "is a row of a table, which SQLModel reads without converting its fields; "
            "declare a model without table=True as the type, and send YourModel.model_validate(row)"
        )
    return None


def find(value: object, back: object, path: Path) -> tuple[Path, str] | None:
    """The place and the `problem` of the first row in a value that has one."""
    if is_row(value) or len(path) > _DEEPEST:
        return (path, text) if (text := problem(value, back)) else None
    theirs = dict(parts(back))
    return next(filter(None, (find(one, theirs.get(key), (*path, key)) for key, one in parts(value))), None)

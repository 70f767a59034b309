"""Rows of SQLModel's tables, which that library builds from JSON without converting their fields."""

import datetime as dt
import uuid
from collections.abc import Iterator
from decimal import Decimal
from typing import Any

import pytest
from sqlmodel import Field, Session, SQLModel, create_engine

import crane

pytestmark = pytest.mark.filterwarnings("ignore::crane.ReplayWarning")


class Public(SQLModel):
    id: uuid.UUID = Field(primary_key=True)
    total: Decimal
    day: dt.date


class Invoice(Public, table=True):
    pass


FIELDS: dict[str, Any] = {"id": uuid.uuid4(), "total": Decimal("1.50"), "day": dt.date(2027, 1, 4)}
worker = crane.Worker()


def saved(row: Invoice, refreshes: bool) -> Invoice:
    engine = create_engine("sqlite://")
    SQLModel.metadata.create_all(engine)
    with Session(engine) as session:
        session.add(row)
        session.commit()
        if refreshes:
            session.refresh(row)
    engine.dispose()
    return row


@crane.step
def load(refreshes: bool) -> list[Invoice]:
    return [saved(Invoice(**FIELDS), refreshes)]


@crane.step
def save_again(row: Invoice) -> bool:
    return saved(row, True).model_dump() == FIELDS


@worker.workflow
def loading(refreshes: bool) -> bool:
    (row,) = load(refreshes)
    return refreshes and row.model_dump() == FIELDS and save_again(row)


@worker.workflow
def taking(row: Invoice) -> None:
    pass


@worker.workflow
def taking_public(row: Public) -> bool:
    return row.model_dump() == FIELDS


@pytest.fixture(scope="module", autouse=True)
def server() -> Iterator[None]:
    with crane.testing.server(worker, replay=True):
        yield


def outcome(run: crane.sync.RunHandle[Any]) -> tuple[Any, str]:
    return run.result(), " ".join(one.message for one in run.get().warnings or ())


def test_a_step_returns_rows_that_a_session_takes() -> None:
    assert outcome(loading.start(True)) == (True, "")


def test_an_expired_row_warns() -> None:
    assert "call session.refresh(row) first" in outcome(loading.start(False))[1]


def test_a_row_as_an_input_warns_with_advice_that_works() -> None:
    row = Invoice(**FIELDS)
    advice = "a model without table=True as the type, and send YourModel.model_validate(row)"
    assert advice in outcome(taking.start(row))[1]
    assert outcome(taking_public.start(Public.model_validate(row))) == (True, "")

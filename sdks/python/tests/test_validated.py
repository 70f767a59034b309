"""What a worker reports of a validated input, for the types whose values are not plain to see."""

import dataclasses
from collections.abc import Iterable
from typing import Annotated

import pydantic
import pytest
from pydantic import AfterValidator, AliasChoices, BeforeValidator, Field, Secret, SecretStr, TypeAdapter
from typing_extensions import TypedDict

from crane._worker.validated import changed

Lower = Annotated[str, AfterValidator(str.lower)]


class Choices(pydantic.BaseModel):
    env: Lower = Field(validation_alias=AliasChoices("environment", "stage"))


@pydantic.dataclasses.dataclass
class Aliased:
    env: Lower = Field(alias="Env")


@dataclasses.dataclass
class Plain:
    env: Annotated[Lower, Field(alias="Env")]


class Defaulted(TypedDict):
    env: Annotated[str, Field(alias="Env", default="prod")]


class Keyed(TypedDict):
    env: Annotated[Lower, Field(validation_alias=AliasChoices("Env", "stage"))]


class Rollout(pydantic.BaseModel, frozen=True):
    stages: tuple[dict[str, Iterable[Lower]]]


def report(hint, sent, *path):
    adapter = TypeAdapter(hint)
    arguments = {"x": adapter.validate_python(sent)}
    return changed({"x": sent}, arguments, [["x", *path]], adapter.core_schema), arguments["x"]


@pytest.mark.parametrize(
    ("hint", "name"),
    [(Choices, "environment"), (Choices, "stage"), (Aliased, "Env"), (Plain, "Env"), (Keyed, "Env"), (Keyed, "stage")],
)
def test_field_keeps_the_name_that_was_sent(hint, name):
    assert report(hint, {name: "PROD"}, name)[0] == {"x": {name: "prod"}}
    assert report(hint, {name: "dev"}, name)[0] is None


def test_condition_sees_field_that_was_sent_under_another_name():
    assert report(Choices, {"stage": "prod"}, "environment")[0] == {"x": {"environment": "prod", "stage": "prod"}}


def test_default_has_its_alias_though_no_path_names_it():
    assert report(list[Defaulted], [{}])[0]["x"][0]["Env"] == "prod"


def test_iterable_is_judged_and_still_reaches_the_function():
    reported, argument = report(Iterable[Lower], ["PROD"])
    assert (reported, list(argument)) == ({"x": ["prod"]}, ["prod"])


def test_iterable_deep_in_a_value_is_judged_too():
    reported, argument = report(Rollout, {"stages": [{"first": ["PROD"]}]}, "stages")
    assert reported == {"x": {"stages": [{"first": ["prod"]}]}}
    assert list(argument.stages[0]["first"]) == ["prod"]


def test_secret_is_judged_only_if_it_was_sent():
    assert report(Annotated[SecretStr, BeforeValidator(str.lower)], "PROD")[0] == {"x": "prod"}
    assert report(Secret[Annotated[int, AfterValidator(lambda euros: euros * 100)]], 6)[0] == {"x": 600}
    assert report(SecretStr, "dev")[0] is None
    arguments = {"env": "prod", "key": SecretStr("hunter2")}
    assert changed({"env": "PROD"}, arguments, [["env"]]) == {"env": "prod", "key": None}

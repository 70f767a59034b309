"""Compares today's public items with those of the releases."""

from collections.abc import Iterable, Iterator

from surface import AUTOMATIC_TRAITS, EXHAUSTIVE, PATH, Item, Member, Surface, offered, types


def faults(releases: dict[str, Surface], current: Surface) -> Iterator[str]:
    """Yields a message for each break of the rules."""
    for name, release in releases.items():
        for item in removed(release, current):
            yield f"{item} is in the release {name}, and is gone; offer it again, if need be with `pub use`"
        for item, (old, new) in changed(release, current).items():
            yield f"{item} is `{old}` in the release {name}, and now `{new}`; restore it, and add a new item"
        for change in grown(release, current):
            yield f"{change} since the release {name}; put new data into a new or #[non_exhaustive] type"
    for item in unable_to_grow(releases.values(), current):
        yield f"{item} is new and public; mark it #[non_exhaustive], or #[doc(hidden)] if it is only for our crates"
    for item, type in exposing_hidden(releases.values(), current):
        yield f"{item} is offered, but names the hidden type {type}; mark it #[doc(hidden)] too, or offer that type"


def removed(release: Surface, current: Surface) -> list[str]:
    """Names each path of a release that is gone, and once each member."""
    members = {
        f"{member.name} of {owner}"
        for owner, member, now in _pairs(release, current)
        if not now and not member.name.startswith(EXHAUSTIVE) and not _is_omitted(member, current[owner])
    }
    return sorted(members | (release.keys() - current.keys()))


def assertions(releases: Iterable[Surface], current: Surface) -> str:
    """Returns a program that compiles if released types that are hidden now still have their automatic traits."""
    lines = {
        f"let _: &dyn {member.name.removeprefix('impl ')} = &None::<{path.split()[1]}>;"
        for release in releases
        for path, member, _ in _pairs(release, current)
        if _is_omitted(member, current[path])
    }
    return "\n".join(["fn main() {", *sorted(lines), "}"])


def _is_omitted(member: Member, item: Item) -> bool:
    """Whether rustdoc says nothing about this member."""
    return item.is_marked_hidden and member.name.removeprefix("impl ") in AUTOMATIC_TRAITS


def changed(release: Surface, current: Surface) -> dict[str, tuple[str, str]]:
    """Returns the old and the new signature of each member that has another one."""
    # A type that has moved has another first path, to which its old one leads.
    homes = {path: item.home.split()[1] for path, item in types(current).items()}

    def today(signature: str) -> str:
        return PATH.sub(lambda path: homes.get(path[0], path[0]), signature)

    return {
        f"{member.name} of {owner}": (member.signature, now[0])
        for owner, member, now in _pairs(release, current)
        if now and member.signature and not member.name.startswith(EXHAUSTIVE) and today(member.signature) not in now
    }


def grown(release: Surface, current: Surface) -> Iterator[str]:
    """Describes what breaks a literal, a pattern or an implementation that names all members of a type."""
    for owner, member, now in _pairs(release, current):
        keyword, _, variant = member.name.partition(" ")
        if keyword != EXHAUSTIVE:
            continue
        if not now:
            yield f"{variant and f'variant {variant} of '}{owner} has ceased to be exhaustive"
        elif gained := set(now[0].split(", ")) - {"", *member.signature.split(", ")}:
            yield f"{owner} has gained {', '.join(sorted(gained))}"


def unable_to_grow(releases: Iterable[Surface], current: Surface) -> list[str]:
    """Names the offered structs and enums that are exhaustive, and that no release has."""
    exhaustive = {item.home for item in offered(current).values() if item.signatures(EXHAUSTIVE)}
    return sorted(home for home in exhaustive - _released(releases, current) if not home.startswith("trait "))


def exposing_hidden(releases: Iterable[Surface], current: Surface) -> list[tuple[str, str]]:
    """Returns each offered member with a type in its signature that may still change, since it is new and hidden."""
    visible = offered(current)
    stable = _released(releases, current) | visible.keys()
    unstable = {path for path, item in types(current).items() if item.home not in stable}
    return sorted(
        {
            (f"{member.name} of {item.home}", path)
            for item in set(visible.values())
            for member in item.members
            for path in unstable.intersection(PATH.findall(member.signature))
        }
    )


def _released(releases: Iterable[Surface], current: Surface) -> set[str]:
    """Returns today's homes of the items that a release has under any of their paths."""
    return {current[path].home for release in releases for path in release if path in current}


def _pairs(release: Surface, current: Surface) -> Iterator[tuple[str, Member, list[str]]]:
    """Yields each member of a release with its owner, and the signatures that it has now."""
    for path, item in release.items():
        # Two paths of one item may lead to different items now.
        if path in current and (path == item.home or current.get(item.home) != current[path]):
            yield from ((path, member, current[path].signatures(member.name)) for member in sorted(item.members))

"""Compares today's public items with those of the releases."""

from collections.abc import Iterable, Iterator

from surface import EXHAUSTIVE, PATH, Member, Surface, types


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
        yield f"{item} is new and public; mark it #[non_exhaustive], or make it pub(crate) if no other crate needs it"


def removed(release: Surface, current: Surface) -> list[str]:
    """Names each path of a release that is gone, and once each member."""
    members = {
        f"{member.name} of {owner}"
        for owner, member, now in _pairs(release, current)
        if not now and not member.name.startswith(EXHAUSTIVE)
    }
    return sorted(members | (release.keys() - current.keys()))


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
    """Names the exhaustive structs and enums that no release has under any of their paths."""
    released = {current[path].home for release in releases for path in release if path in current}
    exhaustive = {item.home for item in current.values() if item.signatures(EXHAUSTIVE)}
    return sorted(home for home in exhaustive - released if not home.startswith("trait "))


def _pairs(release: Surface, current: Surface) -> Iterator[tuple[str, Member, list[str]]]:
    """Yields each member of a release with its owner, and the signatures that it has now."""
    for path, item in release.items():
        # Two paths of one item may lead to different items now.
        if path in current and (path == item.home or current.get(item.home) != current[path]):
            yield from ((path, member, current[path].signatures(member.name)) for member in sorted(item.members))

"""A tool, and a workflow that calls it. A service would end with `crane.serve()`."""

# prints: WELCOME, ADA
import crane

crane.configure(name="shop", slots=16)


@crane.tool(timeout="10s", max_parallel=4)
def shout(text: str) -> str:
    """Makes a text loud."""
    return text.upper()


@crane.workflow
def welcome(name: str) -> str:
    return shout(f"Welcome, {name}")


print(welcome.run("Ada"))

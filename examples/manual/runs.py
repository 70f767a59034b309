# prints: 3 words
# prints: /follow/
import time

import crane


@crane.step
def write(text: str) -> int:
    for word in text.split():
        time.sleep(0.2)
        crane.current().text(f"{word} ")  # as a model streams its answer
    return len(text.split())


@crane.workflow
def letter(name: str) -> int:
    return write(f"Thank you, {name}.")


crane.running()  # serves the workflow in the background
handle = letter.options(key="letter-4711", labels={"customer": "ada"}).start("Ada")
for item in handle.stream():
    if isinstance(item, crane.Delta):  # the other items are events
        print(item.text, end="", flush=True)
print(f"({handle.result()} words)")

print(handle.follow_link(ttl="1h").url)

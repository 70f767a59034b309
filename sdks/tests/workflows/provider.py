"""A model that repeats its prompt, after a call of the first tool that it is offered."""

from kit import Call, Model, Reply, Request


class Provider(Model):
    def __init__(self) -> None:
        super().__init__(self._reply)
        self.prompts: list[str] = []

    def _reply(self, request: Request) -> Reply:
        last = request.json["messages"][-1]
        self.prompts.append(last["content"])
        if (tools := request.json.get("tools")) and last["role"] != "tool":
            return Reply(calls=[Call(tools[0]["function"]["name"], {"text": "by agent"}, "c")])
        return Reply(f"said {last['content']}")

// The conversation in the run of an agent: that of the chosen step if it has one, or else the run's latest.

import { get, path } from "../../api.js";
import { h, patch } from "../../dom.js";
import { paced } from "../../pace.js";
import { plainChip, writing } from "../../parts/message.js";
import { empty, soft } from "../../parts/widgets.js";
import { conversation } from "./conversation.js";

/** @param {{run: import("../../model.js").Run, url: string, signal: AbortSignal, chosen: () => any}} context */
export function agentPanel({ run, url, signal, chosen }) {
  const [top, body, live] = [h(".row.spread"), h(".stack.dialogue"), h(".stack.dialogue")];
  const element = h("section.card.stack", { id: "conversation" }, top, body, live);
  const talker = () => run.talker() && (chosen() && run.hasConversation(chosen()) ? chosen() : run.talker());

  const refresh = paced(signal, 50, async () => {
    const step = talker();
    if (!step) return;
    const messages = run.hasConversation(step) ? await get(url + path`/steps/${step.id}/messages`, signal) : [];
    if (step.id !== talker()?.id) return;
    patch(top, h("h2", {}, "Conversation ", soft(`of ${run.nameOf(step.id)}`)), plainChip());
    patch(body, conversation(messages, step, run.children?.get(step.id)) || empty("No messages yet."));
  });

  function draw() {
    element.hidden = !run.talker();
    patch(live, !element.hidden && [...run.texts].slice(0, 3).map(writing));
  }
  return { element, draw, refresh, navigate: refresh };
}

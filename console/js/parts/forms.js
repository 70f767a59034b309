// Forms, dialogs, and fields made from a JSON Schema.

import { h } from "../dom.js";
import { asText, json, line, parse, undisguised } from "../format.js";
import { quoted } from "./quoted.js";
import { button } from "./widgets.js";

export const submit = (text) => h("button.primary", { type: "submit" }, text);
export const field = (label, input, hint) =>
  h("label.field", {}, h("span", {}, label), input, hint && h("span.note", {}, hint));

/** The findings of a refused request, or its message. */
export function problems(error) {
  const all = error.details?.errors ?? [{ message: error.message }];
  return all.map(({ path, message }) => h("p.error", {}, path && [h("code", {}, path), ": "], quoted(message)));
}

/** A form that runs `action` once at a time, and shows its error. */
export function form(action, ...children) {
  const errors = h("div", { role: "alert" });
  const onsubmit = async (event) => {
    event.preventDefault();
    if (element.hasAttribute("aria-busy")) return;
    element.setAttribute("aria-busy", "true");
    errors.replaceChildren();
    try {
      await action();
    } catch (error) {
      errors.append(...problems(error));
    }
    element.removeAttribute("aria-busy");
  };
  const element = h("form.stack", { onsubmit }, children, errors);
  return element;
}

/** Opens a dialog. Its button `verb` runs `action` and closes it, unless the action returns an element to show. */
export function dialog(title, content, verb, action) {
  const outcome = h("div", { role: "status" });
  const act = async () => {
    const result = await action?.();
    if (result instanceof Node) outcome.replaceChildren(result);
    else element.close();
  };
  const buttons = h(
    ".row.end",
    {},
    button("Close", () => element.close()),
    verb && submit(verb),
  );
  const element = h("dialog", { "aria-label": title }, form(act, h("h2", {}, title), content, outcome, buttons));
  element.addEventListener("close", () => element.remove());
  document.body.append(element);
  element.showModal();
}

/** A field for JSON, as `{element, input, read}`; `read` returns `undefined` if it is empty. */
export function jsonField(label, value, hint) {
  const text = value === undefined ? "" : json(value);
  const input = h("textarea.code", { rows: Math.min(text.split("\n").length + 1, 14), spellcheck: "false" }, text);
  const read = () => {
    try {
      return input.value.trim() ? parse(input.value) : undefined;
    } catch (error) {
      throw new Error(`${label}: invalid JSON: ${error.message}`);
    }
  };
  return { element: field(`${label} (JSON)`, input, hint), input, read };
}

/** Fields for a value of `schema`, as `{element, read}`. The node checks the value. */
export function schemaFields(label, schema) {
  if (!schema?.properties) return valueField(label, schema ?? {}, false);
  const fields = Object.entries(schema.properties).map(([name, property]) => {
    const isRequired = Boolean(schema.required?.includes(name));
    return { name, ...valueField(`${asText(property.title ?? name)}${isRequired ? " *" : ""}`, property, isRequired) };
  });
  return {
    element: h(
      ".fields",
      {},
      fields.map(({ element }) => element),
    ),
    read: () => Object.fromEntries(fields.map(({ name, read }) => [name, read()])),
  };
}

function valueField(label, schema, required) {
  // A field shows its text as it is, so characters that reorder it are named beside it.
  const isDisguised = typeof schema.default === "string" && undisguised(schema.default) !== schema.default;
  const hint = isDisguised ? line(schema.description, `Has hidden characters: ${schema.default}`) : schema.description;
  const using = (input, convert) => ({
    element: field(label, input, hint),
    read: () => (input.value === "" ? undefined : convert(input.value)),
  });
  const allows = (type) => [schema.type].flat().includes(type);
  const choices = schema.enum ?? (schema.type === "boolean" && [true, false]);
  if (choices) {
    const text = (choice) =>
      typeof choice === "string" ? choice : ({ true: "yes", false: "no" }[json(choice)] ?? json(choice));
    const options = choices.map((choice, value) =>
      h("option", { value, selected: choice === schema.default }, text(choice)),
    );
    return using(h("select", { required }, h("option", { value: "" }, "Choose…"), options), (index) => choices[index]);
  }
  if (allows("string") && !allows("object")) return using(h("textarea", { rows: 1, required }, schema.default), String);
  if (schema.type === "number" || schema.type === "integer") {
    const input = h("input", {
      type: "number",
      step: schema.type === "number" && "any",
      required,
      value: schema.default,
    });
    return using(input, (text) => (/^-?[1-9]\d*$/.test(text) ? parse(text) : Number(text)));
  }
  return jsonField(label, schema.default, schema.description);
}

/** Fields for what is added to a budget, filled in with `suggested`. */
export function budgetFields(suggested = {}) {
  const properties = {
    usd: { type: "number", title: "Dollars" },
    tokens: { type: "integer", title: "Tokens" },
    model_calls: { type: "integer", title: "Model calls" },
    tool_calls: { type: "integer", title: "Tool calls" },
    time: { type: "string", title: "Time, such as 10m" },
  };
  for (const [key, property] of Object.entries(properties)) property.default = suggested[key];
  const { element, read } = schemaFields("Budget", { properties });
  return { element, read: () => (Object.values(read()).some(Boolean) ? read() : undefined) };
}

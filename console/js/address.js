// Everything that the user has chosen is in the address, after the `#`: `#/runs/ID?step=pay`.

import { path, query } from "./api.js";

/** The parts of the current path, and its parameters. */
export function address() {
  const [, place, search] = location.hash.match(/^#?\/?([^?]*)(.*)$/);
  return { parts: place.split("/"), params: new URLSearchParams(search) };
}

/** One parameter, or an empty string. */
export const param = (name) => address().params.get(name) ?? "";

/** A link to the current page with some parameters changed; an empty one is removed. */
export function here(changes) {
  const { parts, params } = address();
  const current = Object.fromEntries([...params.keys()].map((name) => [name, params.getAll(name)]));
  return `#/${parts.join("/")}${query({ ...current, ...changes })}`;
}

/** Changes parameters without a new entry in the browser's history. */
export const choose = (changes) => location.replace(here(changes));

/** A link to a run, or to one of its steps. */
export const runLink = (id, step) => path`#/runs/${id}` + query({ step });

/** A link to a thread. */
export const threadLink = ({ name, key, tenant }) => path`#/threads/${name}` + query({ key, tenant });

/** A link to an evaluation, or to the case of one of its replays. */
export const evaluationLink = (id, replay) => path`#/evaluations/${id}` + query({ case: replay });

/** A link to a replay beside its source. */
export const comparisonLink = (replay) => path`#/runs/${replay}/comparison`;

/** A link to the runs that match `filter`. */
export const runsLink = (filter) => `#/runs${query(filter)}`;

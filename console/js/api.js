// Requests and event streams. The token stays in this tab and is sent as a header, never as a cookie.

import { isOpen, session } from "./access.js";
import { parse } from "./format.js";
import { sleep, visible } from "./pace.js";

/** A node sends a comment every 15 s, so a stream that is silent for this long is broken. */
const SILENCE_MS = 40_000;

/** A template for paths that escapes its values. */
export const path = (parts, ...values) => String.raw(parts, ...values.map(encodeURIComponent));

/** A query string without the empty values; a list repeats its name. */
export function query(values) {
  const pairs = Object.entries(values).flatMap(([name, value]) =>
    [value]
      .flat()
      .filter(Boolean)
      .map((one) => path`${name}=${one}`),
  );
  return pairs.length ? `?${pairs.join("&")}` : "";
}

/** A request that has failed; `status` is 0 without a response. */
export class ApiError extends Error {
  constructor(status, body) {
    super(body?.detail ?? (status ? `The node responded with HTTP ${status}` : "No connection to the node"));
    this.status = status;
    this.details = body?.details ?? {};
    this.isTemporary = status === 0 || status === 429 || status > 500;
  }
}

function setTrouble(trouble) {
  if (session.trouble === trouble) return;
  session.trouble = trouble;
  session.dispatchEvent(new Event("change"));
}

/** Like `fetch` below `/api/v1`, but throws an `ApiError` unless the request succeeds. */
export async function request(url, options = {}) {
  if (!isOpen(url)) throw new ApiError(403, { detail: `You have access only to the tenant ${session.me.tenant}.` });
  const token = sessionStorage.getItem("token");
  const headers = {
    accept: "application/json",
    ...options.headers,
    ...(token && { authorization: `Bearer ${token}` }),
  };
  const response = await fetch(`api/v1${url}`, { ...options, headers, cache: "no-store" }).catch(() => null);
  options.signal?.throwIfAborted();
  const error = response?.ok ? null : new ApiError(response?.status ?? 0, await response?.json().catch(() => null));
  // Only reads are repeated; a change that fails is reported where it was made.
  if (!options.method) setTrouble(error?.isTemporary ? error.message : "");
  if (error?.status === 401) session.dispatchEvent(new Event("unauthorized"));
  if (error) throw error;
  return response;
}

const read = async (response) => parse(await response.text().catch(() => Promise.reject(new ApiError(0))));

/** Reads JSON. */
export const get = async (url, signal) => read(await request(url, { signal }));

/** Reads a page of a list. */
export async function list(url, signal) {
  const response = await request(url, { signal });
  const [total, next, unreachable] = ["x-total-count", "x-next", "x-crane-unreachable"].map((name) =>
    response.headers.get(name),
  );
  return { items: await read(response), total: Number(total), next, unreachable };
}

/** Reads a page of summaries of runs, without counting all that match. */
export async function listRuns(filter, signal) {
  const url = `/runs${query({ view: "summary", ...filter })}`;
  // During an upgrade, a load balancer may choose a node that does not know the parameter.
  return list(`${url}&total=false`, signal).catch((error) =>
    error.details?.parameter === "total" ? list(url, signal) : Promise.reject(error),
  );
}

/** Sends a string of this media type, and reads JSON. */
export const send = async (url, type, body, { method = "POST", headers = {} } = {}) =>
  read(await request(url, { method, headers: { ...headers, "content-type": type }, body }));

/** Sends and reads JSON. */
export const post = (url, value = {}, headers = {}) =>
  send(url, "application/json", JSON.stringify(value), { headers });
export const put = (url, value) => send(url, "application/json", JSON.stringify(value), { method: "PUT" });

/**
 * Calls `receive(type, data)` for each event after `lastId` until `signal` aborts, and `receive("open")` for each
 * connection. A browser has only six connections to a node, so a hidden tab closes its stream and resumes it later.
 */
export async function follow(url, signal, receive, lastId = "") {
  for (let pause = 250; !signal.aborted; pause = Math.min(2 * pause, 5000)) {
    await visible();
    const connection = new AbortController();
    const close = () => connection.abort();
    document.addEventListener("visibilitychange", close, { signal: connection.signal });
    let watchdog = setTimeout(close, SILENCE_MS);
    try {
      const headers = { accept: "text/event-stream", ...(lastId && { "last-event-id": lastId }) };
      const response = await request(url, { headers, signal: AbortSignal.any([signal, connection.signal]) });
      // A run that has ended has no stream, but somebody may retry it.
      pause = response.status === 204 ? 10_000 : 250;
      if (response.status === 200) {
        receive("open");
        for await (const batch of frames(response)) {
          clearTimeout(watchdog);
          watchdog = setTimeout(close, SILENCE_MS);
          for (const { id, event, data } of batch) {
            lastId = id ?? lastId;
            if (data) receive(event, parse(data));
          }
        }
      }
    } catch (error) {
      if (!error.isTemporary && error.name !== "AbortError") return reportError(error);
    } finally {
      clearTimeout(watchdog);
      close();
    }
    await sleep(pause);
  }
}

/** The frames of an event stream, in batches as they arrive. A node writes `data` on one line. */
async function* frames(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  const field = (line) => [line.slice(0, line.indexOf(":")), line.slice(line.indexOf(":") + 1).trimStart()];
  for (let rest = ""; ;) {
    const { value, done } = await reader.read().catch(() => ({ done: true }));
    if (done) return;
    const whole = (rest + value).split("\n\n");
    rest = whole.pop();
    yield whole.map((frame) => Object.fromEntries(frame.split("\n").map(field)));
    // Fewer and larger batches cost less.
    if (value.length < 16_000) await sleep(40);
  }
}

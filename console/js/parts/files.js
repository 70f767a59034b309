// Files in values and in questions: images are shown, and every file can be downloaded.
//
// A blob has the console's origin. So it never gets the type that its uploader has claimed, unless that is one of the
// images below, none of which can hold a script.

import { onlyApproves } from "../access.js";
import { ApiError, path, query, request } from "../api.js";
import { h } from "../dom.js";
import { count, line, size } from "../format.js";
import { dialog } from "./forms.js";
import { button, note, soft } from "./widgets.js";

/**
 * @typedef {{id: string, name: string, type: string, bytes: number, run?: string}} StoredFile
 * @typedef {{$file?: StoredFile, name: string, type: string, bytes: number, url?: string}} Attachment
 */

const IMAGES = ["image/png", "image/jpeg", "image/gif", "image/webp"];
const MOST_SHOWN = 12;
const MOST_IMAGE_BYTES = 20 << 20;
const MOST_KEPT = 64;

/**
 * The attributes of each image that was asked for, by its id, the oldest first.
 * @type {Map<string, Record<string, string>>}
 */
const images = new Map();

/** @param {Record<string, unknown> | undefined} file */
const isFile = (file) => ["id", "name", "type"].every((key) => typeof file?.[key] === "string");

/** @param {StoredFile} file Its `run` tells the node which approval shows it to the role approve. */
const urlOf = ({ id, run }) => path`/files/${id}` + query({ run: onlyApproves() && run });

/**
 * The files anywhere in a value, each once.
 * @param {any} value
 * @returns {StoredFile[]}
 */
export function filesIn(value) {
  const [found, open] = [new Map(), [value]];
  // A list that grows while it is walked.
  for (const one of open) {
    if (isFile(one?.$file)) found.set(one.$file.id, one.$file);
    else if (one && typeof one === "object") for (const inner of Object.values(one)) open.push(inner);
  }
  return [...found.values()];
}

/**
 * The files of a message. Those that the store does not have are only described.
 * @param {Attachment[]} files
 */
export function attachments(files = []) {
  const described = files.filter((file) => !file.$file);
  return [gallery(filesIn(files)), described.map((file) => note(line(`File ${file.name}`, about(file), file.url)))];
}

/** @param {{type: string, bytes: number}} file */
const about = ({ type, bytes }) => line(type, bytes >= 0 && size(bytes));

/**
 * The first files, and a button for the others.
 * @param {StoredFile[]} files
 */
export function gallery(files) {
  const rest = files.slice(MOST_SHOWN);
  const showRest = () =>
    dialog(
      "More files",
      rest.map((file) => drawFile(file, false)),
    );
  return (
    files.length > 0 &&
    h(
      ".files",
      {},
      files.slice(0, MOST_SHOWN).map((file) => drawFile(file, true)),
      rest.length > 0 && button(`Show ${count(rest.length, "more file")}`, showRest, ".quiet"),
    )
  );
}

/** @type {(file: StoredFile, mayShow: boolean) => HTMLElement} */
function drawFile(file, mayShow) {
  const isShown = mayShow && IMAGES.includes(file.type) && !(file.bytes > MOST_IMAGE_BYTES);
  const enlarge = () => dialog(file.name, h(".file", {}, image(file)));
  const download = button("Download", () => save(urlOf(file), file.name), ".quiet");
  download.setAttribute("aria-label", `Download ${file.name}`);
  return h(
    ".file",
    { "data-key": file.id },
    isShown && button(image(file), enlarge, ".picture"),
    h(".row.spread", {}, h("span", {}, h("b", {}, file.name), " ", soft(about(file))), download),
  );
}

/** @param {StoredFile} file */
function image(file) {
  if (!images.has(file.id)) load(file);
  return h("img", { "data-file": file.id, alt: file.name, ...images.get(file.id) });
}

/**
 * Reads an image, which needs the token, and gives it to the elements that wait for it.
 * @param {StoredFile} file
 */
async function load(file) {
  const { id, name, type } = file;
  /** @type {Record<string, string>} */
  const attributes = {};
  images.set(id, attributes);
  for (const [old, { src }] of [...images].slice(0, -MOST_KEPT)) {
    URL.revokeObjectURL(src);
    images.delete(old);
  }
  try {
    attributes.src = await blobUrl(urlOf(file), type);
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    attributes.alt = `${name} cannot be shown: ${error.message}`;
    if (error.isTemporary) setTimeout(() => images.delete(id), 5000);
  }
  for (const element of document.querySelectorAll(`img[data-file="${CSS.escape(id)}"]`)) {
    for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  }
}

/** @type {(url: string, type: string) => Promise<string>} */
async function blobUrl(url, type) {
  const blob = await (await request(url))?.blob().catch(() => null);
  if (!blob) throw new ApiError(0);
  return URL.createObjectURL(blob.slice(0, blob.size, type));
}

/**
 * Lets the browser save the response of the API as a file with this name.
 * @type {(url: string, name: string) => Promise<void>}
 */
export async function save(url, name) {
  const href = await blobUrl(url, "application/octet-stream");
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

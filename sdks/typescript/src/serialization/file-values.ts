// Files within JSON values. It knows the class `File` only by registration, since that class itself uses steps.

/** What a file's JSON value says about it. */
export interface FileInfo {
  id: string
  name: string
  /** The media type, such as 'application/pdf'. */
  type: string
  /** The size of the content. */
  bytes: number
}

/** A file as the API has it. */
export interface FileValue {
  $file: FileInfo
}

const REMEMBERED = 10_000

/** The class `File`, which a higher layer defines. */
export const files: { File?: new (value: FileValue) => object } = {}

const contents = new Map<string, string>()

/** Whether a value is the JSON form of a file. */
export function isFileValue(value: unknown): value is FileValue {
  const { id, name, type, bytes } = (value as Partial<FileValue> | null | undefined)?.$file ?? {}
  return [id, name, type].every((text) => typeof text === 'string') && typeof bytes === 'number'
}

/** Puts a `File` in the place of each file in freshly decoded JSON. */
export function withFiles(json: unknown): unknown {
  if (typeof json !== 'object' || json === null || !files.File) return json
  if ('$file' in json && isFileValue(json) && Object.keys(json).length === 1) return new files.File(json)
  for (const key of Array.isArray(json) ? json.keys() : Object.keys(json)) {
    const member: unknown = json[key as never]
    const revived = withFiles(member)
    if (revived !== member) Object.defineProperty(json, key, { value: revived })
  }
  return json
}

/** Notes the hash of an uploaded file. */
export function remember(id: string, digest: string): void {
  contents.set(id, digest)
  if (contents.size > REMEMBERED) contents.delete(contents.keys().next().value!)
}

/** Puts the hash of its content in place of the id of each file that this process has uploaded. */
export function byContent(json: string): string {
  return json.includes('"$file"') ? json.replace(/(?<="id":")[0-9a-f]{32}(?=")/g, (id) => contents.get(id) ?? id) : json
}

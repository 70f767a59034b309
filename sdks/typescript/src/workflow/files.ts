// `File`: a reference to content that the node stores. It can stand in any input or output.

import { createHash } from 'node:crypto'
import { createWriteStream } from 'node:fs'
import { Stream } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { z } from 'zod'
import { workers } from '../discovery/workers.js'
import { checkOptions } from '../engine/options.js'
import { currentScope, currentTool } from '../engine/scope.js'
import { endpoints } from '../http/endpoint.js'
import { download, type Source, upload, type UploadOptions, type Way } from '../http/transfers.js'
import { Transport } from '../http/transport.js'
import { type FileInfo, files, type FileValue, isFileValue } from '../serialization/file-values.js'
import { step } from './step.js'

const RETRY_MS = 15_000
const UPLOAD_OPTIONS = ['name', 'type', 'tenant']

const ways = new WeakMap<object, Way>()
let schema: z.ZodType<File, FileValue> | undefined

/**
 * A file that Crane stores. Its content moves only when it is read: in a tool or a workflow through the node of that
 * task, and elsewhere through the server of this program's worker, or CRANE_SERVER.
 */
export class File implements FileValue {
  readonly $file: FileInfo

  /** Takes the JSON form, as in the result of a run. */
  constructor(value: FileValue) {
    if (!isFileValue(value)) {
      throw new TypeError('invalid file; pass { $file: { id, name, type, bytes } }, or upload one with File.fromPath')
    }
    const { id, name, type, bytes } = value.$file
    this.$file = { id, name, type, bytes }
  }

  /** Describes a file in the `input` or the `output` of a tool or a workflow. */
  static get schema(): z.ZodType<File, FileValue> {
    return (schema ??= z
      .object({ $file: z.object({ id: z.string(), name: z.string(), type: z.string(), bytes: z.number() }) })
      .transform((value) => new File(value)))
  }

  /** Uploads a file. Directly in a workflow, the upload is a step, so a replay gets the same file. */
  static async fromPath(path: string | URL, options: UploadOptions = {}): Promise<File> {
    checkOptions(options, UPLOAD_OPTIONS, 'File.fromPath')
    return store(path, () => String(path), options)
  }

  /** Like `fromPath`, for content in memory. */
  static async fromBytes(
    content: Uint8Array | ArrayBuffer,
    name: string,
    options: Omit<UploadOptions, 'name'> = {},
  ): Promise<File> {
    checkOptions(options, ['type', 'tenant'], 'File.fromBytes')
    const bytes = content instanceof ArrayBuffer ? new Uint8Array(content) : content
    if (!(bytes instanceof Uint8Array)) {
      throw new TypeError('invalid content of a file; pass a Buffer, or use File.fromPath for a path')
    }
    return store(bytes, () => createHash('sha256').update(bytes).digest('hex'), {
      name,
      type: options.type,
      ...options,
    })
  }

  get id(): string {
    return this.$file.id
  }

  get name(): string {
    return this.$file.name
  }

  /** The media type, such as 'application/pdf'. */
  get type(): string {
    return this.$file.type
  }

  /** The size of the content. */
  get bytes(): number {
    return this.$file.bytes
  }

  /** Returns the whole content. Throws `ApiError` (404) if the node does not have the file. */
  read(): Promise<Buffer> {
    return buffer(this.chunks())
  }

  /** Yields the content piece by piece. */
  chunks(): AsyncGenerator<Buffer> {
    const [way, id] = [ways.get(this) ?? wayOfTask(), this.id]
    return (async function* () {
      yield* download(way ?? (await home()), id)
    })()
  }

  /** Writes the content to a path, piece by piece. */
  async save(path: string | URL): Promise<void> {
    const pieces = this.chunks()
    // A file that the node does not have leaves the path alone.
    const first = await pieces.next()
    await pipeline(async function* () {
      if (!first.done) yield first.value
      yield* pieces
    }, createWriteStream(path))
  }

  toJSON(): FileValue {
    return { $file: this.$file }
  }
}

files.File = File

/** Uploads a file through a client, through which it is also read. */
export async function uploadBy(way: Way, source: Source, options: UploadOptions): Promise<File> {
  // An error without a listener would end the process. The stream keeps it, and throws it when it is read.
  if (source instanceof Stream) source.on('error', () => {})
  checkOptions(options, UPLOAD_OPTIONS, 'client.upload')
  const file = new File(await upload(way, source, options))
  ways.set(file, way)
  return file
}

async function plainUpload(source: Source, options: UploadOptions): Promise<File> {
  return new File(await upload(wayOfTask() ?? (await home()), source, options))
}

const recordedUpload = step(
  'upload',
  (options: UploadOptions & { content: string }, source: Source) => plainUpload(source, options),
  { pure: true, ignore: [1] },
)

function store(source: Source, content: () => string, options: UploadOptions): Promise<File> {
  const scope = currentScope()
  return scope && !scope.id ? recordedUpload({ ...options, content: content() }, source) : plainUpload(source, options)
}

function wayOfTask(): Way | undefined {
  const attempt = currentScope()?.attempt
  return attempt ? { nodes: attempt.surroundings.nodes, task: attempt.task.task } : currentTool()
}

/** Where the newest worker that serves is, or else the newest one that could. */
async function home(): Promise<Way> {
  const all = workers()
  const worker = all.find(({ isServing }) => isServing) ?? all.find(({ workflows }) => workflows.size) ?? all[0]
  return { nodes: new Transport(endpoints((await worker?.connection()) ?? {}), RETRY_MS) }
}

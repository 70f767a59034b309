// Keeps the token in an address of the model proxy out of errors and logs.

const TOKEN = /(?<=\/proxy\/)[0-9a-f]{32}\.[\w-]*/g

/** The text without such tokens. */
export function hidden(text: string): string {
  return text.replace(TOKEN, '***')
}

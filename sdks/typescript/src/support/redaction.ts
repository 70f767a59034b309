// Keeps secrets and control characters out of errors and logs.

const TOKEN = /(?<=\/proxy\/)[0-9a-f]{32}\.[\w-]*/g

/** The text without the token in any address of the model proxy. */
export function hidden(text: string): string {
  return text.replace(TOKEN, '***')
}

/** The addresses, separated by commas, without their users and passwords. */
export function withoutCredentials(urls: string): string {
  return urls.replace(/\/\/[^/?#]*@/g, '//')
}

/** A text of another program without the characters that steer a terminal. Lines and tabs stay. */
export function printable(text: string): string {
  return text.replace(/(?![\n\t])\p{Cc}/gu, ' ')
}

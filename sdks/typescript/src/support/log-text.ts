// Makes text fit for a log or a terminal. Any part of it may come from a stranger or a model.

/** Controls, invisible marks and separators of lines. Some scripts and emojis need the two joiners. */
const CONTROL = /(?![\n\t\u200c\u200d])[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu
/** A line that is indented, or only closes what `inspect` has opened, cannot pass for an entry of the log. */
const BREAK_TO_MARGIN = /\n(?![ \t]|[}\]](?:\n|$))/g

/** The text with escapes such as `\u001b` and `\n` for all that could steer a terminal or forge an entry. */
export function logText(text: string): string {
  return text.replace(CONTROL, escaped).replace(BREAK_TO_MARGIN, '\\n')
}

/** As in JSON, a character outside of the basic plane has two escapes. */
function escaped(character: string): string {
  const units = character.split('')
  return units.map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`).join('')
}

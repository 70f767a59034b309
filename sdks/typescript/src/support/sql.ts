// Tells from its text whether SQL changes rows. What a function or a procedure of the database does is not seen.

// Comments, strings and quoted names. One that is not closed takes the rest, so that no text is read twice.
const QUOTED = /--[^\n]*|\/\*.*?(?:\*\/|$)|\be'[^'\\]*(?:\\.[^'\\]*)*'?|'[^']*'?|"[^"]*"?|\$(\w*)\$.*?(?:\$\1\$|$)/gis
// A statement begins the text, follows another, or stands in or behind a WITH.
const WRITE =
  /(?:^|[;()])\s*(?:(?:insert|merge)\s+into\b|delete\s+from\b|(?:update|truncate)\s+\w|copy\s+\w[\w.\s]*(?:\([^()]*\)\s*)?\bfrom\b)/i

/** Whether any statement in the text inserts, updates or deletes rows. */
export function isWrite(statement: string): boolean {
  return WRITE.test(statement.replace(QUOTED, (found) => ('-/'.includes(found[0]!) ? ' ' : ' x ')))
}

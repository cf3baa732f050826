import { findNodeAtLocation, parseTree, stripComments, type Node } from 'jsonc-parser'
import { nested, type Addition } from './addition.ts'
import { indentAt, type Insertion } from './draft.ts'

/** The node of a value, with its position. */
export function jsonNodeAt(text: string, path: readonly string[]): Node | undefined {
  const root = parseTree(text)
  return root && findNodeAtLocation(root, [...path])
}

/** Adds a value in the style of its neighbours. The library's own `modify` would reformat them. */
export function jsonInsertions(text: string, addition: Addition): Insertion[] {
  const { path } = addition
  const depth = path.findLastIndex((_, at) => jsonNodeAt(text, path.slice(0, at + 1))) + 1
  const parent = jsonNodeAt(text, path.slice(0, depth))
  if (parent?.children === undefined) return []
  const [key, ...below] = path.slice(depth)
  const step = /^[ \t]+(?=")/m.exec(text)?.[0] ?? '  '
  const json = JSON.stringify(key === undefined ? addition.value : nested(below, addition), null, step)
  const value = json.replace(/\[\n\s*(".*")\n\s*\]/g, '[$1]')
  return asLastChild(text, parent, key === undefined ? value : `${JSON.stringify(key)}: ${value}`, step)
}

function asLastChild(text: string, parent: Node, entry: string, step: string): Insertion[] {
  const last = parent.children?.at(-1)
  const from = last === undefined ? parent.offset + 1 : last.offset + last.length
  const tail = text.slice(from, parent.offset + parent.length - 1)
  const trailingComma = stripComments(tail).includes(',') ? ',' : ''
  const indent = indentAt(text, from + tail.length) + step
  const added = tail.includes('\n')
    ? `\n${entry}`.replaceAll('\n', `\n${indent}`)
    : `${last ? ' ' : ''}${entry.replace(/\n\s*/g, ' ')}`
  return [
    { at: from, text: last && !trailingComma ? ',' : '' },
    // after comments, which belong to what is before them
    { at: from + tail.trimEnd().length, text: added + trailingComma },
  ]
}

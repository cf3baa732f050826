import { styleText } from 'node:util'
import type { TextOutput } from './io.ts'

const names = ['bold', 'dim', 'red', 'green', 'yellow', 'cyan'] as const

/** Colours for one output. If it has none, texts are returned unchanged. */
export type Style = Record<(typeof names)[number], (text: string) => string>

/** Colours are for people: only on a terminal, and not if NO_COLOR (https://no-color.org) is set. */
export function hasColors(output: TextOutput, env: Record<string, string | undefined>): boolean {
  return output.isTTY && !env.NO_COLOR && env.TERM !== 'dumb'
}

export function createStyle(output: TextOutput, env: Record<string, string | undefined>): Style {
  const coloured = hasColors(output, env)
  const paint = (name: keyof Style) => (text: string) =>
    coloured && text !== '' ? styleText(name, text, { validateStream: false }) : text
  return Object.fromEntries(names.map((name) => [name, paint(name)])) as Style
}

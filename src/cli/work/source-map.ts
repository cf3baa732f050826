import { SourceMap, type SourceMapPayload } from 'node:module'
import { basename, dirname, relative, resolve } from 'node:path'
import { MillraceError } from '../../base/errors/millrace-error.ts'
import { readTextFile } from '../../runtime/node/text-file.ts'

/**
 * Returns a function that gives a stack the lines of the source. The map `index.js.map` applies to the frames in a file
 * called `index.js`, in any folder: a platform runs the bundle somewhere else than where it was built.
 *
 * @throws INVALID_INPUT if the file can't be read, or is no source map
 */
export function readSourceMap(file: string, cwd: string): (stack: string) => string {
  const path = resolve(cwd, file)
  const map = parseMap(path)
  const bundle = basename(path, '.map')

  function mapFrame(frame: string): string {
    if (!frame.trimStart().startsWith('at ')) return frame
    const end = frame.endsWith(')') ? frame.length - 1 : frame.length
    const start = end < frame.length ? frame.indexOf('(') + 1 : frame.lastIndexOf(' ') + 1
    const parts = frame.slice(start, end).split(':')
    const [line = NaN, column = NaN] = parts.splice(-2).map(Number)
    if (parts.at(-1)?.split(/[/\\]/).at(-1) !== bundle) return frame
    const entry = map.findEntry(line - 1, column - 1)
    // for a line without a mapping, Node returns the last entry of an earlier line
    if (!('originalSource' in entry) || !entry.originalSource || entry.generatedLine !== line - 1)
      return frame
    const { originalSource, originalLine, originalColumn } = entry
    const source = originalSource.includes('://')
      ? originalSource
      : relative(cwd, resolve(dirname(path), originalSource))
    return `${frame.slice(0, start)}${source}:${originalLine + 1}:${originalColumn + 1}${frame.slice(end)}`
  }

  return (stack) => stack.split('\n').map(mapFrame).join('\n')
}

function parseMap(path: string): SourceMap {
  try {
    return new SourceMap(JSON.parse(readTextFile(path)) as SourceMapPayload)
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException
    const problem = code === 'ENOENT' ? "doesn't exist" : "can't be read as a source map"
    const reason = cause instanceof SyntaxError ? ': it is not valid JSON' : ''
    throw new MillraceError('INVALID_INPUT', `${path} ${problem}${reason}`, { cause })
  }
}

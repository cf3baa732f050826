import type { Settings } from './api.ts'

type Colour = [red: number, green: number, blue: number]

const surfaces: Record<'light' | 'dark', { surface: Colour; ink: Colour }> = {
  light: { surface: [255, 255, 255], ink: [0, 0, 0] },
  dark: { surface: [19, 24, 25], ink: [255, 255, 255] },
}

/** Colours the page as the link says, and follows the system where it says nothing. Returns a function that undoes it. */
export function applyTheme({ scheme, accent }: NonNullable<Settings['theme']> = {}): () => void {
  const prefersDark = matchMedia('(prefers-color-scheme: dark)')
  const apply = (): void => {
    const chosen = scheme ?? (prefersDark.matches ? 'dark' : 'light')
    const { dataset, style } = document.documentElement
    dataset.mantineColorScheme = chosen
    style.colorScheme = chosen
    if (accent) for (const [name, colour] of accentColours(accent, chosen)) style.setProperty(name, colour)
  }
  apply()
  prefersDark.addEventListener('change', apply)
  return () => {
    prefersDark.removeEventListener('change', apply)
    document.documentElement.removeAttribute('style')
  }
}

/** Whatever colour somebody chose, what stands on it or is written in it can be read. */
function accentColours(accent: string, scheme: 'light' | 'dark'): [string, string][] {
  const given = [1, 3, 5].map((at) => Number.parseInt(accent.slice(at, at + 2), 16)) as Colour
  const { surface, ink } = surfaces[scheme]
  let link = given
  for (let part = 0.1; contrast(link, surface) < 5 && part <= 1; part += 0.1) link = mix(given, ink, part)
  const [white, black]: Colour[] = [
    [255, 255, 255],
    [0, 0, 0],
  ]
  return [
    ['--button', accent],
    ['--on-button', contrast(given, white!) >= 4.5 ? '#ffffff' : css(black!)],
    ['--accent', css(link)],
    ['--link', css(link)],
    ['--accent-soft', css(mix(surface, given, 0.12))],
  ]
}

function mix(from: Colour, to: Colour, part: number): Colour {
  return from.map((value, at) => Math.round(value + (to[at]! - value) * part)) as Colour
}

function css(colour: Colour): string {
  return `rgb(${colour.join(' ')})`
}

/** Source: WCAG 2.2, "contrast ratio" and "relative luminance". */
function contrast(left: Colour, right: Colour): number {
  const [low = 0, high = 0] = [luminance(left), luminance(right)].sort((a, b) => a - b)
  return (high + 0.05) / (low + 0.05)
}

function luminance(colour: Colour): number {
  const [red = 0, green = 0, blue = 0] = colour.map((value) => {
    const part = value / 255
    return part <= 0.040_45 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4
  })
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue
}
